// Locks, queues, settings and tokens with node-postgres and its pool, for services_through_pgbouncer.pl.
//
// usage: node services.js PORT
'use strict';
const { Pool } = require('pg');

const pool = new Pool({ host: '127.0.0.1', port: Number(process.argv[2]), user: 'app', database: 'postgres', max: 8 });
const name = 'node';

// The first column of the first row.
async function value(client, statement, ...parameters) {
  const { rows } = await client.query({ text: statement, values: parameters, rowMode: 'array' });
  return rows.length > 0 ? rows[0][0] : null;
}

// What a transaction ends with; undefined: it is committed.
async function sqlstateOf(work) {
  const client = await pool.connect();
  try {
    await client.query('BEGIN');
    await work(client);
    await client.query('COMMIT');
    return undefined;
  } catch (error) {
    await client.query('ROLLBACK');
    return error.code;
  } finally {
    client.release();
  }
}

async function locks() {
  let token;
  await sqlstateOf(async (client) => {
    token = await value(client, "SELECT quorum.try_lock($1, '1 min')", name);
    throw new Error('rolled back');
  });
  const taken = await value(pool, "SELECT quorum.try_lock($1, '1 min')", name);
  console.log(token && taken === null ? 'a lock is kept though its transaction was rolled back' : 'not kept');
  const work = (number) => async (client) => {
    await value(client, 'SELECT quorum.require_lock($1, $2)', name, token);
    await value(client, 'INSERT INTO work VALUES ($1, $2)', name, number);
  };
  console.log((await sqlstateOf(work(-1))) === undefined ? 'a commit under it succeeds' : 'not committed');
  await value(pool, 'SELECT quorum.unlock($1, $2)', name, token);
  await value(pool, "SELECT quorum.lock($1, '1 min')", name);
  console.log('a commit under a lock that was lost is refused:', await sqlstateOf(work(-2)));
}

async function queue() {
  await value(pool, "SELECT quorum.send($1, '1', 'once')", name);
  await value(pool, "SELECT quorum.send($1, '1', 'once')", name);
  const token = await value(pool, 'SELECT token FROM quorum.receive($1, 10)', name);
  const done = await sqlstateOf((client) => value(client, "SELECT quorum.done($1, 'once', $2)", name, token));
  const count = await value(pool, "SELECT count(*)::int FROM quorum.messages WHERE queue = $1 AND state = 'done'", name);
  console.log(done === undefined && count === 1 ? 'a message is sent once, and done' : 'not done');
}

async function setting() {
  const version = await value(pool, "SELECT quorum.set($1, 'true')", name);
  await value(pool, "SELECT quorum.set($1, 'false')", name);
  console.log('a version that was changed is refused:', await sqlstateOf((client) => value(client, "SELECT quorum.set($1, 'null', $2)", name, version)));
}

async function tokenOfTransaction() {
  const work = (number) => async (client) => {
    await client.query("SET LOCAL quorum.token = 'node 1'");
    await value(client, 'INSERT INTO work VALUES ($1, $2)', name, number);
  };
  await sqlstateOf(work(-3));
  console.log('a retry with a token is told that its work is done:', await sqlstateOf(work(-4)));
}

// Asks again and again: who waits in quorum.lock() keeps a session of the pooler, which the lock's holder may need.
async function lockNumbers() {
  for (;;) {
    const token = await value(pool, "SELECT quorum.try_lock('numbers of node', '1 min')");
    if (token !== null) return token;
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

// Under one lock, with numbers that only one at a time can give.
async function addLines() {
  for (let i = 0; i < 5; i++) {
    const token = await lockNumbers();
    const number = await value(pool, "SELECT count(*)::int FROM work WHERE client = 'node/'");
    const error = await sqlstateOf(async (client) => {
      await value(client, "SELECT quorum.require_lock('numbers of node', $1)", token);
      await value(client, "INSERT INTO work VALUES ('node/', $1)", number);
    });
    if (error) throw new Error(error);
    await value(pool, "SELECT quorum.unlock('numbers of node', $1)", token);
  }
}

async function main() {
  await locks();
  await queue();
  await setting();
  await tokenOfTransaction();
  await Promise.all(Array.from({ length: 8 }, addLines));
  console.log('8 clients:', await value(pool, "SELECT count(*)::int FROM work WHERE client = 'node/'"));
  await pool.end();
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
