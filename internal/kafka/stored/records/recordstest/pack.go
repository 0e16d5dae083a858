package recordstest

import "github.com/strandline/strandline/internal/kafka/stored/records"

// Pack compresses n records, whose times must be whole milliseconds.
func Pack(codec records.Codec, n int, record func(i int) records.Record) *records.Packed {
	first := record(0)
	p := &records.Packed{Codec: codec, BaseTime: first.Timestamp()}
	var plain []byte
	for i := range n {
		r := record(i)
		plain = records.AppendWire(plain, &r, r.Timestamp()-p.BaseTime, int64(i))
	}
	data, err := new(records.Compressor).Compress(nil, codec, plain)
	if err != nil {
		panic(err)
	}
	p.Size, p.Data = len(plain), data
	return p
}

// Each visits a fetched record, or all that it stands for. It panics if a consumer could not read them.
func Each(r *records.Record, visit func(*records.Record)) {
	p := r.Packed
	if p == nil {
		visit(r)
		return
	}
	var err error
	plain := p.Data
	if p.Codec != records.Uncompressed {
		plain, _, err = (&records.Decompressor{Limit: 16 << 20}).Decompress(nil, p.Codec, p.Data)
	}
	if err == nil {
		err = p.Each(plain, visit)
	}
	if err != nil {
		panic(err)
	}
}
