// Opens sessions with node-postgres until the server is full, and lets eight more clients try for five seconds.
// Prints the number of sessions, how many of them still work, and the SQLSTATE of the first refusal.
//
// usage: node crowd.js HOST PORT USER
'use strict';
const { Client } = require('pg');

const [host, port, user] = process.argv.slice(2);
const sessions = [];

// Returns the SQLSTATE of a refusal.
async function connect() {
  const client = new Client({ host, port: Number(port), user, database: 'postgres' });
  client.on('error', () => {});
  try {
    await client.connect();
    sessions.push(client);
    return undefined;
  } catch (error) {
    return error.code || 'none';
  }
}

async function main() {
  let refusal;
  while (!refusal) refusal = await connect();
  const end = Date.now() + 5000;
  await Promise.all(Array.from({ length: 8 }, async () => {
    while (Date.now() < end) {
      await connect();
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }));
  const results = await Promise.allSettled(sessions.map((client) => client.query('SELECT 1')));
  console.log(sessions.length, results.filter((result) => result.status === 'fulfilled').length, refusal);
  process.exit(0);
}

main();
