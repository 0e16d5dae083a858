// SlateDB's side of `make bench-s3`: node peer.js '<JSON job>'. The store comes from the
// environment. It prints "start" when the measured work begins and a JSON result when it ends.
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { DbBuilder, ObjectStore, Settings, WriteBatch } from "@slatedb/uniffi";

const job = JSON.parse(process.argv[2]);
const secondsSince = (start) => (performance.now() - start) / 1000;

function key(n) {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64BE(BigInt(n));
  return bytes;
}

// Tuned for a log: the largest blocks, and no Bloom filters, which scans do not use.
function open(store) {
  const settings = Settings.default();
  settings.set("min_filter_keys", String(2 ** 32 - 1));
  if (job.flushMillis) settings.set("flush_interval", `"${job.flushMillis}ms"`);
  // A compaction would compete with the scan; Strandline is also scanned without one running.
  if (job.mode === "scan") settings.set("compactor_options", "null");
  const builder = new DbBuilder(job.path, store);
  builder.with_settings(settings);
  builder.with_sst_block_size("Block64Kib");
  return builder.build();
}

// Durable puts on the caller's schedule. A latency counts from when its put was due.
async function latency(db) {
  const value = randomBytes(job.rowBytes);
  const puts = [];
  const start = performance.now();
  for (const [n, nanos] of job.schedule.entries()) {
    const due = start + nanos / 1e6;
    while (performance.now() < due) await sleep(due - performance.now());
    puts.push(db.put(key(n), value).then(() => secondsSince(due)));
  }
  return { latencies: await Promise.all(puts), seconds: secondsSince(start) };
}

function makeBatches() {
  const data = randomBytes(job.rows * job.rowBytes);
  const batches = [];
  const start = performance.now();
  for (let n = 0; n < job.rows; n++) {
    if (n % job.batchRows === 0) batches.push(new WriteBatch());
    batches.at(-1).put(key(n), data.subarray(n * job.rowBytes, (n + 1) * job.rowBytes));
  }
  return { batches, bindingSeconds: secondsSince(start) };
}

// Ends when the write-ahead log is in the bucket.
async function write(db, batches) {
  const start = performance.now();
  for (const batch of batches) await db.write_with_options(batch, { await_durable: false });
  await db.flush();
  return secondsSince(start);
}

async function scan(db) {
  const start = performance.now();
  const rows = await db.scan_with_options(
    { start_inclusive: false, end_inclusive: false },
    { durability_filter: "Memory", dirty: false, read_ahead_bytes: 8 << 20, cache_blocks: false, max_fetch_tasks: 8 },
  );
  let count = 0;
  while (await rows.next()) count++;
  if (count !== job.rows) throw new Error(`scanned ${count} rows, want ${job.rows}`);
  return secondsSince(start);
}

// Runs work on a database without network I/O, which gives an upper bound on the binding's cost.
async function inMemory(work) {
  const db = await open(ObjectStore.resolve("memory:///"));
  const result = await work(db);
  await db.shutdown();
  return result;
}

async function measure(work) {
  console.log("start");
  console.log(JSON.stringify(await work()));
}

const modes = {
  async latency(db) {
    const bindingSeconds = await inMemory(async (memory) => {
      const value = randomBytes(job.rowBytes);
      const start = performance.now();
      for (let n = 0; n < 1000; n++) {
        const batch = new WriteBatch();
        batch.put(key(n), value);
        await memory.write_with_options(batch, { await_durable: false });
      }
      return secondsSince(start) / 1000;
    });
    await measure(async () => ({ ...(await latency(db)), bindingSeconds }));
  },
  async bulk(db) {
    // The rows cross the binding before the clock starts.
    const { batches, bindingSeconds } = makeBatches();
    await measure(async () => ({ seconds: await write(db, batches), bindingSeconds }));
    await db.flush_with_options({ flush_type: "MemTable" });
  },
  scan: (db) => measure(async () => ({ seconds: await scan(db) })),
  memoryScan: () =>
    inMemory(async (memory) => {
      await write(memory, makeBatches().batches);
      await measure(async () => ({ seconds: await scan(memory) }));
    }),
};

// Pending native calls do not keep the event loop alive.
const keepAlive = setInterval(() => {}, 1000);
const db = await open(ObjectStore.from_env(undefined));
await sleep(1000); // the requests of its starting compactor are not part of the work
await modes[job.mode](db);
await db.shutdown();
clearInterval(keepAlive);
