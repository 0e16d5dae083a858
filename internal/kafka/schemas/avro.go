package schemas

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/google/uuid"
	"github.com/twmb/avro"
)

// Printing a decimal takes more than linear time.
const (
	maxDecimalBytes = 128
	maxDecimalScale = 300
)

// avroReader writes JSON while it reads. The library's decoder limits each array but not their
// total, and values such as null take no input, so a short record could fill the memory.
type avroReader struct {
	in, out []byte
	values  int
	err     error // the first one
}

func avroToJSON(t *avroType, data []byte) ([]byte, error) {
	r := avroReader{in: data}
	r.value(t, 0)
	r.require(len(r.in) == 0, errMismatch)
	return r.out, r.err
}

// require records err unless the condition holds, and reports whether reading can continue.
func (r *avroReader) require(condition bool, err error) bool {
	if !condition {
		r.err = cmp.Or(r.err, err)
	}
	return r.err == nil
}

func (r *avroReader) long() int64 {
	v, n := binary.Varint(r.in)
	if r.require(n > 0, errMismatch) {
		r.in = r.in[n:]
	}
	return v
}

func (r *avroReader) take(n int64) (taken []byte) {
	if r.require(n >= 0 && n <= int64(len(r.in)), errMismatch) {
		taken, r.in = r.in[:n], r.in[n:]
	}
	return taken
}

func (r *avroReader) index(length int) (int64, bool) {
	i := r.long()
	return i, r.require(i >= 0 && i < int64(length), errMismatch)
}

func (r *avroReader) value(t *avroType, depth int) {
	r.values++
	withinLimits := r.values <= maxValues && len(r.out) <= maxTextBytes
	if !r.require(depth <= maxDepth, errTooDeep) || !r.require(withinLimits, errTooLarge) {
		return
	}
	switch t.kind {
	case "record", "error":
		r.record(t, depth)
	case "array":
		r.blocks("[]", func() { r.value(t.children[0], depth+1) })
	case "map":
		r.blocks("{}", func() {
			r.text()
			r.out = append(r.out, ':')
			r.value(t.children[0], depth+1)
		})
	case "union":
		if i, ok := r.index(len(t.children)); ok {
			r.value(t.children[i], depth+1)
		}
	default:
		r.scalar(t)
	}
}

func (r *avroReader) record(t *avroType, depth int) {
	r.out = append(r.out, '{')
	for i := 0; i < len(t.names) && r.err == nil; i++ {
		if i > 0 {
			r.out = append(r.out, ',')
		}
		r.out = append(appendString(r.out, t.names[i]), ':')
		r.value(t.children[i], depth+1)
	}
	r.out = append(r.out, '}')
}

func (r *avroReader) blocks(brackets string, item func()) {
	r.out = append(r.out, brackets[0])
	start := len(r.out)
	for count := r.long(); count != 0 && r.err == nil; count = r.long() {
		if count < 0 {
			count = -count
			r.long() // the block's size
		}
		r.require(count > 0 && count <= maxValues, errTooLarge)
		for ; count > 0 && r.err == nil; count-- {
			if len(r.out) > start {
				r.out = append(r.out, ',')
			}
			item()
		}
	}
	r.out = append(r.out, brackets[1])
}

func (r *avroReader) scalar(t *avroType) {
	switch t.kind {
	case "null":
		r.out = append(r.out, "null"...)
	case "boolean":
		if b := r.take(1); r.require(len(b) == 1 && b[0] <= 1, errMismatch) {
			r.out = strconv.AppendBool(r.out, b[0] == 1)
		}
	case "int", "long":
		if n := r.long(); r.require(t.kind == "long" || n == int64(int32(n)), errMismatch) {
			r.out = appendInteger(r.out, n, t.logical)
		}
	case "float":
		if b := r.take(4); r.err == nil {
			r.out = appendFloat(r.out, float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 32)
		}
	case "double":
		if b := r.take(8); r.err == nil {
			r.out = appendFloat(r.out, math.Float64frombits(binary.LittleEndian.Uint64(b)), 64)
		}
	case "string":
		r.text()
	case "bytes":
		r.bytes(t, r.take(r.long()))
	case "fixed":
		r.bytes(t, r.take(int64(t.size)))
	case "enum":
		if i, ok := r.index(len(t.names)); ok {
			r.out = appendString(r.out, t.names[i])
		}
	default:
		r.err = errBadSchema
	}
}

func (r *avroReader) text() {
	if b := r.take(r.long()); r.require(utf8.Valid(b), errMismatch) {
		r.out = appendString(r.out, string(b))
	}
}

func (r *avroReader) bytes(t *avroType, b []byte) {
	switch {
	case t.logical == "decimal":
		scaleInRange := t.scale >= 0 && t.scale <= maxDecimalScale
		if r.require(len(b) <= maxDecimalBytes && scaleInRange, errTooLarge) {
			r.out = append(r.out, avro.RatFromBytes(b, t.scale).FloatString(t.scale)...)
		}
	case t.logical == "uuid" && len(b) == len(uuid.UUID{}):
		r.out = appendString(r.out, uuid.UUID(b).String())
	default:
		r.out = appendString(r.out, base64.StdEncoding.EncodeToString(b))
	}
}

// appendInteger writes dates and timestamps as text, if their year has four digits.
func appendInteger(out []byte, n int64, logical string) []byte {
	at, layout := time.Time{}, time.RFC3339Nano
	switch {
	case logical == "date" && n == int64(int32(n)):
		at, layout = time.Unix(n*24*60*60, 0), time.DateOnly
	case logical == "timestamp-millis":
		at = time.UnixMilli(n)
	case logical == "timestamp-micros":
		at = time.UnixMicro(n)
	case logical == "timestamp-nanos":
		at = time.Unix(0, n)
	}
	if year := at.UTC().Year(); year < 1000 || year > 9999 {
		return strconv.AppendInt(out, n, 10)
	}
	return appendString(out, at.UTC().Format(layout))
}

func appendFloat(out []byte, f float64, bits int) []byte {
	switch size := math.Abs(f); {
	case math.IsNaN(f) || math.IsInf(f, 0):
		return appendString(out, strconv.FormatFloat(f, 'g', -1, bits))
	case size >= 1e-6 && size < 1e21: // as in JavaScript
		return strconv.AppendFloat(out, f, 'f', -1, bits)
	}
	return strconv.AppendFloat(out, f, 'g', -1, bits)
}
