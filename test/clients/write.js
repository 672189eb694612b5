// As write.py, with node-postgres, which takes one host: so it tries each, with a role that is let in only where it can write.
//
// usage: node write.js HOST,HOST,... PORT,PORT,... USER [NAME]
'use strict';
const { Client } = require('pg');

const [hosts, ports, user, name = 'node-postgres'] = process.argv.slice(2);
const addresses = hosts.split(',').map((host, i) => ({ host, port: Number(ports.split(',')[i]) }));

const tell = (text) => console.log((Number(process.hrtime.bigint()) / 1e9).toFixed(3), String(text).split(/\s+/).join(' '));
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

async function connect() {
  for (const address of addresses) {
    const client = new Client({ ...address, user, database: 'postgres', connectionTimeoutMillis: 4000, query_timeout: 4000 });
    client.on('error', () => {}); // or a connection that breaks while it is idle would end the program
    try {
      await client.connect();
      return client;
    } catch (error) {
      client.end().catch(() => {});
    }
  }
  throw new Error('no host takes writes');
}

async function main() {
  for (let number = 1; ;) {
    let client;
    try {
      client = await connect();
      for (;;) {
        await client.query('INSERT INTO written VALUES ($1, $2)', [name, number]).catch((error) => {
          if (error.code !== '23505') throw error; // else the attempt before had done it
        });
        tell(number++);
        await pause(20);
      }
    } catch (error) {
      tell(`${error.code} ${error.message}`);
      if (client) client.end().catch(() => {});
      await pause(50);
    }
  }
}

main();
