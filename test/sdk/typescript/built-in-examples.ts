/** Expressions for test/guests/typescript/built-ins. */

/** These give the result of Node.js. */
export const EXAMPLES: Record<string, string[]> = {
  crypto: [
    "{ const hash = crypto.createHash('md5'); hash.digest(); hash.digest(); }",
    "{ const hmac = crypto.createHmac('md5', ''); return [hmac.digest(), hmac.digest('hex')]; }",
    "['ab', 'ac', 'bb'].map((text) => crypto.timingSafeEqual(Buffer.from('ab'), Buffer.from(text)))",
    "crypto.timingSafeEqual(Buffer.alloc(1), Buffer.alloc(2))",
    "crypto.randomBytes(70000).subarray(-32).some(Boolean)",
    "[...crypto.randomFillSync(new BigUint64Array(4), 1, 2)].map(Boolean)",
    "[...new Set(Array.from({ length: 200 }, () => crypto.randomInt(-1, 2)))].sort()",
    "[(await util.promisify(crypto.randomBytes)(3)).length, await util.promisify(crypto.randomInt)(1)]",
    "[crypto.randomUUID().length, crypto.getRandomValues(new Uint8Array(2)).length]",
    "Buffer.from(await crypto.subtle.digest('SHA-256', Buffer.from('a')))",
    "crypto.webcrypto === globalThis.crypto",
  ],
  util: [
    "{ const a = { b: [] }; a.b.push(a); return util.format('%j %j %o', a, { c: 1 }, a); }",
    "util.format('%s %s', new URL('a:b'), new URLSearchParams('a=b'))",
    "util.inspect({ a: 1, b: ['c', null], get d() {} }, { colors: true })",
    "util.inspect([Object.freeze(Object.create(null)), new WeakSet(), Buffer.alloc(0), Buffer.alloc(51)])",
    "util.inspect({ a: { [util.inspect.custom]: (depth) => ({ depth }) } })",
    "util.inspect([{ [util.inspect.custom]() { throw new Error('a'); } }])",
    "util.inspect(new Proxy({ a: 1 }, { ownKeys: () => [] }))",
    "util.format('%s %O', new Proxy({}, {}), [new Proxy(new Proxy([], {}), {})])",
    "util.inspect(Proxy.revocable({ a: 1 }, { ownKeys: () => [] }).proxy)",
    "util.inspect(new TypeError('a', { cause: new Error('b') })).replace(/\\n +(at|\\.{3}) .*/g, '')",
    "util.stripVTControlCharacters('\\x1b[31ma\\x1b[0m') + util.toUSVString('\\ud800')",
    "{ const [a, b] = [{}, {}]; a.next = a; b.next = b; return util.isDeepStrictEqual(a, b); }",
    "{ const [a, b] = [{}, { next: {} }]; a.next = a; b.next.next = b.next; return util.isDeepStrictEqual(a, b); }",
    "[await util.promisify(setTimeout)(1, 'a'), await util.promisify(setImmediate)('b')]",
    "util.promisify(function (a, done) { done(null, this.b + a); }).call({ b: 1 }, 2)",
    "util.promisify((done) => done(new Error('a')))()",
    "util.promisify(Object.assign(() => {}, { [util.promisify.custom]: () => 1 }))()",
    "[util.promisify, util.callbackify].map((wrap) => wrap(function a(b) {})).map((f) => [f.name, f.length])",
    "util.promisify(util.callbackify(async (a) => a))(1)",
    "util.promisify(util.callbackify(() => Promise.reject(0)))()",
    "[util.deprecate((a) => a, 'old')(1), new (util.deprecate(Map, 'old'))().size]",
    "[util.debuglog('a').enabled, util.debuglog('a')('b')]",
    "new util.TextDecoder().decode(new util.TextEncoder().encode('é'))",
  ],
  assert: [
    "String(caught(() => assert(false, 'a')))",
    "caught(() => assert.strictEqual(1, 2, 'a')).message.split('\\n')[0]",
    "caught(() => assert.equal(1, 2, (a, b) => `${a} ${b}`)).message",
    "Object.entries(caught(() => assert(false, 'a')))",
    "caught(() => assert.fail()).message",
    "caught(() => assert.ifError(new Error('a'))).message",
    "caught(() => assert.throws(() => {}, TypeError, 'a')).message",
    "caught(() => assert.doesNotThrow(() => assert.fail('a'))).message",
    "{ const error = caught(() => assert.equal(1, 2)); return [error instanceof assert.AssertionError, error.actual, error.expected]; }",
    "assert.equal(1)",
    "assert.deepEqual({}, new URL('a:b'))",
    "assert.rejects(() => 1)",
  ],
  url: [
    "new URL('a')",
    "new url.URL('a', 'b')",
    "url.fileURLToPath('a')",
    "{ class Own extends URL {} return [new Own('a:b').href, new Own('a:b') instanceof url.URL, URL.name]; }",
  ],
  events: [
    `{
      function Legacy() { events.call(this); }
      util.inherits(Legacy, events);
      const emitter = new Legacy();
      setTimeout(() => emitter.emit("a", 1, 2));
      return [await events.once(emitter, "a"), emitter.eventNames()];
    }`,
    ...[
      "emitter.emit('end')",
      "emitter.emit('error', new Error('a'))",
      "controller.abort()",
    ].map(
      (stop) => `{
      const [emitter, controller, seen] = [new events(), new AbortController(), []];
      setTimeout(() => { emitter.emit("a", 1); emitter.emit("a", 2); ${stop}; emitter.emit("a", 3); });
      try {
        for await (const args of events.on(emitter, "a", { close: ["end"], signal: controller.signal })) seen.push(args);
      } catch (error) { seen.push(error.message); }
      return [seen, emitter.eventNames()];
    }`,
    ),
    "{ const seen = []; new events().on(Symbol(), () => {}).on('removeListener', (name) => seen.push(typeof name)).removeAllListeners(); return seen; }",
    "{ const target = new EventTarget(); setTimeout(() => target.dispatchEvent(new Event('a'))); return (await events.once(target, 'a'))[0].type; }",
    "events.once(new events(), 'a', { signal: AbortSignal.abort() })",
    "caught(() => new events().emit('error', 'a')).message",
    "{ const emitter = new events(); events.setMaxListeners(3, emitter); return [events.getMaxListeners(emitter), events.getEventListeners(emitter, 'a')]; }",
  ],
  "timers/promises": [
    "Promise.all([timers.setTimeout(2, 'a'), timers.setImmediate('b'), timers.scheduler.wait(1), timers.scheduler.yield()])",
    "timers.setTimeout(1, 1, { signal: AbortSignal.abort('a') }).catch((error) => [error.message, error.cause])",
    "{ const controller = new AbortController(); setTimeout(() => controller.abort()); await timers.setTimeout(1e8, 1, controller); }",
    "{ const seen = []; for await (const value of timers.setInterval(1, 'a')) if (seen.push(value) === 3) return seen; }",
    "{ const controller = new AbortController(); for await (const _ of timers.setInterval(1, 1, controller)) controller.abort(); }",
  ],
};

/** The default feature is `apis`. */
export const DENIED: [expression: string, name: string, feature?: string][] = [
  ["crypto.createHash('ripemd160')", "ripemd160"],
  ["crypto.createHash('md5', { outputLength: 16 })", "outputLength"],
  ["crypto.createHash('md5').end('a')", "Hash.end"],
  ["crypto.createHash('md5').update('1g', 'hex')", "malformed hex"],
  ["crypto.pbkdf2Sync()", "crypto.pbkdf2Sync"],
  ["fs.existsSync('/etc/hosts')", "/etc/hosts", "files"],
  ["fs.readFileSync(data + '/../package.json')", "package.json", "files"],
  ["fs.writeFileSync(data + '/a', '')", "fs.writeFileSync", "files"],
  ["fs.statSync(data) instanceof fs.Stats", "fs.Stats", "files"],
  ["fs.statSync(data).mtime", "mtime", "files"],
  ["fs.promises.readdir(data, { recursive: true })", "recursive", "files"],
  ["path.resolve('a')", "path.resolve", "files"],
  ["path.relative('../a', 'b')", "path.relative", "files"],
  ["path.relative('/a', 'b')", "path.relative", "files"],
  ["path.posix.win32.join('a')", "path.win32"],
  ["url.pathToFileURL('a')", "url.pathToFileURL", "files"],
  ["url.fileURLToPath('file:///c:/a', { windows: true })", "windows"],
  ["url.fileURLToPath('file:////a')", "empty segment"],
  ["url.fileURLToPath('file:///c:/..')", "drive letter"],
  ["new events({ captureRejections: true })", "captureRejections"],
  ["events.on(new events(), 'a', { highWaterMark: 1 })", "highWaterMark"],
  ["new events().emit('error', {})", "unhandled error event"],
  ["caught(() => assert.ok(false)).message", "AssertionError.message"],
  ["caught(() => assert.ok(false, '%s', 1)).message", "pass one string"],
  ["caught(() => Temporal.Now.instant())", "Temporal"],
  ["caught(() => new Date().toTemporalInstant())", "toTemporalInstant"],
  ["caught(() => new Response('a').textStream())", "textStream"],
  ["assert.deepEqual(new Set(), new Set())", "assert.deepEqual"],
  ["util.isDeepStrictEqual(new Headers(), new Headers())", "Headers"],
  ["util.inspect([Promise.resolve()])", "Promise"],
  ["util.inspect(new URL('a:b'))", "URL"],
  ["util.inspect(new Map().keys())", "iterator"],
  ["util.inspect(Array(7).fill('e\\u0301'))", "width"],
  ["util.inspect(Object.assign(Buffer.alloc(1), { a: 1 }))", "Buffer"],
  ["util.format('%o', () => {})", "%o"],
  ["util.types.isProxy({})", "util.types.isProxy"],
];
