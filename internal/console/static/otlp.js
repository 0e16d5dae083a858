// Decodes a row written by the OTLP receiver: an ExportLogsServiceRequest with one record.

const text = (data) => new TextDecoder().decode(data);
export const hex = (data, separator = "") => Array.from(data, (b) => b.toString(16).padStart(2, "0")).join(separator);
const SEVERITIES = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"];

// Returns a protobuf message's values by field number: BigInts for varints, otherwise bytes.
function fields(data = new Uint8Array()) {
  let at = 0;
  const take = (n) => {
    if (!(at + n <= data.length)) throw new RangeError("truncated message or unknown wire type");
    return data.subarray(at, (at += n));
  };
  const varint = () => {
    for (let value = 0n, shift = 0n; shift < 70n; shift += 7n) {
      const [byte] = take(1);
      value |= BigInt(byte & 127) << shift;
      if (byte < 128) return value;
    }
    throw new RangeError("varint is too long");
  };
  const out = {};
  while (at < data.length) {
    const tag = Number(varint());
    const type = tag & 7;
    (out[tag >>> 3] ??= []).push(type === 0 ? varint() : take(type === 2 ? Number(varint()) : { 1: 8, 5: 4 }[type]));
  }
  return out;
}

function anyValue(data) {
  const [kind, [value]] = Object.entries(fields(data))[0] ?? [0, []];
  switch (Number(kind)) {
    case 1: return text(value);
    case 2: return String(value !== 0n);
    case 3: return String(BigInt.asIntN(64, value));
    case 4: return String(new DataView(value.slice().buffer).getFloat64(0, true));
    case 5: return `[${(fields(value)[1] ?? []).map(anyValue).join(", ")}]`;
    case 6: return `{${keyValues(fields(value)[1]).join(", ")}}`;
    case 7: return hex(value);
    default: return "";
  }
}

const keyValues = (items = []) => items.map(fields).map((pair) => `${text(pair[1]?.[0])}=${anyValue(pair[2]?.[0])}`);

function only(items) {
  if (items?.length !== 1) throw new RangeError("expected one element");
  return fields(items[0]);
}

// Returns null if data is anything else.
export function logRecord(data) {
  try {
    const resourceLogs = only(fields(data)[1]);
    const record = only(only(resourceLogs[2])[2]);
    const ids = [["trace_id", record[9]?.[0]], ["span_id", record[10]?.[0]]].filter(([, id]) => id?.length);
    return {
      severity: text(record[3]?.[0]) || SEVERITIES[(Number(record[2]?.[0] ?? 0) - 1) >> 2] || "OTLP",
      body: anyValue(record[5]?.[0]),
      attributes: [...keyValues(record[6]), ...keyValues(fields(resourceLogs[1]?.[0])[1]), ...ids.map(([name, id]) => `${name}=${hex(id)}`)],
    };
  } catch {
    return null;
  }
}
