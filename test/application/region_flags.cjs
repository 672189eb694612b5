// Unleash as its image runs it: it migrates its tables when it starts, and then serves them.
//
// usage: node region_flags.cjs DIRECTORY_OF_ITS_PACKAGE HOST PORT HTTP_PORT
const [directory, host, port, httpPort] = process.argv.slice(2);

Object.assign(process.env, { CHECK_VERSION: 'false', SEND_TELEMETRY: 'false', NODE_ENV: 'production', LOG_LEVEL: 'warn' });
require(`${directory}/node_modules/unleash-server`).start({
  db: { host, port: Number(port), user: 'app', password: '', database: 'app', ssl: false },
  server: { host: '127.0.0.1', port: Number(httpPort) },
}).catch((error) => {
  console.error(error);
  process.exit(1);
});
