package exportsource

import (
	"bytes"
	"compress/flate"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"io"
	"iter"
	"math"
	"sort"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

const (
	// blockEntries is how many entries a lookup decodes at most.
	blockEntries = 16
	// headerBytes are the lengths of the start that a name shares with the previous one, of its rest, and of the fields.
	headerBytes = 3
	// maxExtraBytes is what the one-byte length of an entry's fields leaves after its six numbers.
	maxExtraBytes = math.MaxUint8 - 6*binary.MaxVarintLen64
	// maxTableBytes is far more than ten million streams take.
	maxTableBytes = 1 << 30
)

// The flag 2, which release 0.7.0 sets for a reported purge, is ignored.
const deletedFlag = 1

var (
	errBadTable   = errors.New("the list of streams is malformed or out of order")
	errLargeTable = errors.New("the list of streams is too large; export longer prefixes to separate destinations")
)

// entry is a stream without its creation time.
type entry struct {
	catalog.Stream
	extra string // at most maxExtraBytes; see position.entry
}

// table is a sorted list of streams that takes about a tenth of the memory of a map. It is safe for
// concurrent reads, and nil is an empty one. Checkpoints store its encoding.
type table struct {
	data   []byte
	blocks []int // the offsets of the entries that have a whole name
	count  int
	last   string
	text   []byte // the result of MarshalText
}

// add panics unless the name follows the previous one. Check a name from outside with accepts.
func (t *table) add(e *entry) {
	if !t.accepts(e.Name) {
		panic("exportsource: streams are added out of order")
	}
	shared := 0
	if t.count%blockEntries == 0 {
		t.blocks = append(t.blocks, len(t.data))
	} else {
		for shared < len(t.last) && t.last[shared] == e.Name[shared] {
			shared++
		}
	}
	var flags uint64
	if e.Deleted {
		flags |= deletedFlag
	}
	header := len(t.data)
	t.data = append(append(t.data, byte(shared), byte(len(e.Name)-shared), 0), e.Name[shared:]...)
	start := len(t.data)
	for _, field := range [...]uint64{uint64(e.Last.Epoch), uint64(e.Last.Seq), flags, uint64(e.ID), uint64(e.LiveFrom.Epoch), uint64(e.LiveFrom.Seq)} {
		t.data = binary.AppendUvarint(t.data, field)
	}
	t.data = append(t.data, e.extra...)
	for e.extra == "" && len(t.data) > start && t.data[len(t.data)-1] == 0 { // absent fields are zero
		t.data = t.data[:len(t.data)-1]
	}
	t.data[header+2] = byte(len(t.data) - start)
	t.count, t.last, t.text = t.count+1, e.Name, nil
}

func (t *table) accepts(name string) bool { return name > t.last && len(name) <= math.MaxUint8 }

func (t *table) len() int {
	if t == nil {
		return 0
	}
	return t.count
}

// trimmed frees the spare capacity. It returns nil for an empty table, which keeps that out of a checkpoint.
func (t *table) trimmed() *table {
	if t.len() == 0 {
		return nil
	}
	t.data = bytes.Clone(t.data)
	return t
}

// splitEntry takes the previous name, whose memory it reuses, and the data from an entry on.
func splitEntry(previous, data []byte) (name, fields, rest []byte) {
	nameEnd := headerBytes + int(data[1])
	end := nameEnd + int(data[2])
	return append(previous[:data[0]], data[headerBytes:nameEnd]...), data[nameEnd:end], data[end:]
}

func decodeEntry(name string, fields []byte) entry {
	next := func() uint64 {
		value, n := binary.Uvarint(fields)
		fields = fields[max(n, 0):]
		return value
	}
	last, flags := segment.Pos{Epoch: segment.Epoch(next()), Seq: segment.Seq(next())}, next()
	id, live := int64(next()), segment.Pos{Epoch: segment.Epoch(next()), Seq: segment.Seq(next())}
	return entry{catalog.Stream{ID: id, Name: name, LiveFrom: live, Last: last, Deleted: flags&deletedFlag != 0}, string(fields)}
}

// get returns the zero entry for a name that the table lacks.
func (t *table) get(name string) (_ entry, found bool) {
	if t.len() == 0 {
		return entry{}, false
	}
	after := sort.Search(len(t.blocks), func(i int) bool {
		block := t.data[t.blocks[i]:]
		return string(block[headerBytes:headerBytes+int(block[1])]) > name
	})
	if after == 0 {
		return entry{}, false
	}
	var buffer [math.MaxUint8]byte
	var fields []byte
	for at, rest := buffer[:0], t.data[t.blocks[after-1]:]; len(rest) > 0 && string(at) < name; {
		at, fields, rest = splitEntry(at, rest)
		if string(at) == name {
			return decodeEntry(name, fields), true
		}
	}
	return entry{}, false
}

// all yields the entries in order.
func (t *table) all(yield func(entry) bool) {
	if t == nil {
		return
	}
	var name, fields []byte
	for rest := t.data; len(rest) > 0; {
		name, fields, rest = splitEntry(name, rest)
		if !yield(decodeEntry(string(name), fields)) {
			return
		}
	}
}

// merged returns a table of two sorted lists. For a name in both, it has the entry of newer.
func merged(older iter.Seq[entry], newer []entry) *table {
	t := &table{}
	for e := range older {
		for len(newer) > 0 && newer[0].Name <= e.Name {
			t.add(&newer[0])
			newer = newer[1:]
		}
		if t.last != e.Name {
			t.add(&e)
		}
	}
	for i := range newer {
		t.add(&newer[i])
	}
	return t.trimmed()
}

// MarshalText returns the compressed entries in base64.
func (t *table) MarshalText() ([]byte, error) {
	if t.text != nil {
		return t.text, nil
	}
	var compressed bytes.Buffer
	w, err := flate.NewWriter(&compressed, flate.BestSpeed)
	if err != nil {
		return nil, err
	}
	_, err = w.Write(t.data)
	if err := errors.Join(err, w.Close()); err != nil {
		return nil, err
	}
	t.text = base64.StdEncoding.AppendEncode(nil, compressed.Bytes())
	return t.text, nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *table) UnmarshalText(text []byte) error { return t.inflate(text, maxTableBytes) }

func (t *table) inflate(text []byte, maxBytes int) error {
	r := flate.NewReader(base64.NewDecoder(base64.StdEncoding, bytes.NewReader(text)))
	data, err := io.ReadAll(io.LimitReader(r, int64(maxBytes)+1))
	if err != nil {
		return errors.Join(errBadTable, err)
	}
	if len(data) > maxBytes {
		return errLargeTable
	}
	if err := t.parse(data); err != nil {
		return err
	}
	if len(t.data) > maxBytes { // it has more whole names than the input
		return errLargeTable
	}
	return nil
}

// parse adds each entry again, so that the other methods need no checks.
func (t *table) parse(data []byte) error {
	*t = table{data: make([]byte, 0, len(data))}
	var name, fields []byte
	for len(data) > 0 {
		if len(data) < headerBytes || int(data[0]) > len(name) || len(data) < headerBytes+int(data[1])+int(data[2]) {
			return errBadTable
		}
		name, fields, data = splitEntry(name, data)
		e := decodeEntry(string(name), fields)
		if !t.accepts(e.Name) || len(e.extra) > maxExtraBytes {
			return errBadTable
		}
		t.add(&e)
	}
	return nil
}
