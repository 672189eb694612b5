// One long-lived application that relies on what it learned before a failover.  It looks up the OIDs of
// hstore and of an enum array once, as Sequelize does, and reads an outbox in transaction ID order.
//
// usage: node remember.js HOST,HOST,... PORT,PORT,... USER
// Answers each line on standard input ("types" or "deliver") with one line of JSON.
'use strict';
const readline = require('readline');
const { Client, types } = require('pg');

const TEXT_ARRAY = 1009;
const [hosts, ports, user] = process.argv.slice(2);
const addresses = hosts.split(',').map((host, i) => ({ host, port: Number(ports.split(',')[i]) }));

// The role can log in only on the primary.
async function query(text, values) {
  let failure;
  for (const address of addresses) {
    const client = new Client({ ...address, user, database: 'postgres' });
    client.on('error', () => {});
    try {
      await client.connect();
      return (await client.query(text, values)).rows;
    } catch (error) {
      failure = error;
    } finally {
      await client.end().catch(() => {});
    }
  }
  throw failure;
}

const parseHstore = (text) => Object.fromEntries([...text.matchAll(/"(\w+)"=>"(\w+)"/g)].map((m) => [m[1], m[2]]));

let cursor = { tx: '0', id: '0' };

const commands = {
  types: async () => (await query('SELECT tags, moods FROM profile'))[0],
  deliver: async () => {
    const rows = await query(`SELECT tx, id FROM outbox WHERE (tx, id) > ($1::xid8, $2::bigint)
      AND tx < pg_snapshot_xmin(pg_current_snapshot()) ORDER BY tx, id`, [cursor.tx, cursor.id]);
    cursor = rows.at(-1) ?? cursor;
    return rows.map((row) => Number(row.id));
  },
};

async function main() {
  const [oids] = await query(`SELECT 'hstore'::regtype::oid AS hstore, 'mood[]'::regtype::oid AS moods`);
  types.setTypeParser(oids.hstore, parseHstore);
  types.setTypeParser(oids.moods, types.getTypeParser(TEXT_ARRAY));
  for await (const line of readline.createInterface({ input: process.stdin })) {
    console.log(JSON.stringify(await commands[line]()));
  }
}

main();
