package records

import "encoding/binary"

// SetRow makes r the record that a row stores, without copying its bytes. It reports false if the
// attributes are not valid, and r is then undefined.
func (r *Record) SetRow(time int64, attributes, payload []byte) bool {
	if !Marked(attributes) || attributes[FlagsAt]&^KnownFlags != 0 {
		return false
	}
	flags, d := attributes[FlagsAt], decoder{rest: attributes[LinkAt:]}
	r.Offset, r.AppendTime = int64(le.Uint64(attributes[OffsetAt:])), flags&HasAppendTime != 0
	r.Time, r.Key, r.Value, r.Headers = time, nil, payload, nil
	if flags&HasLink != 0 {
		d.take(LinkBytes)
	}
	if r.Transaction = 0; flags&HasTransaction != 0 {
		if r.Transaction = TransactionIn(attributes); r.Transaction == 0 {
			return false
		}
		d.take(TransactionBytes)
	}
	if flags&HasKey != 0 {
		r.Key = d.take(d.number())
	}
	if flags&NullValue != 0 {
		r.Value = nil
	} else if r.Value == nil {
		r.Value = []byte{}
	}
	if flags&HasHeaders != 0 {
		r.Headers = d.headers()
	}
	r.Txn, r.Distant = CutDistant(time, d.rest)
	if len(r.Txn) == 0 {
		r.Txn = nil
	}
	return !d.failed && r.Offset >= 0 && (r.Value != nil || len(payload) == 0)
}

type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) number() uint64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 {
		d.failed = true
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

func (d *decoder) take(n uint64) (b []byte) {
	if n > uint64(len(d.rest)) {
		d.failed = true
		return nil
	}
	b, d.rest = d.rest[:n:n], d.rest[n:]
	return b
}

func (d *decoder) headers() []Header {
	n := d.number()
	if n == 0 || n > uint64(len(d.rest))/2 {
		d.failed = true
		return nil
	}
	headers := make([]Header, n)
	for i := 0; i < len(headers) && !d.failed; i++ {
		headers[i].Key = string(d.take(d.number()))
		if size := d.number(); size > 0 {
			headers[i].Value = d.take(size - 1)
		}
	}
	return headers
}
