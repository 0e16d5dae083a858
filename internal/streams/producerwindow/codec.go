package producerwindow

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/strandline/strandline/segment"
)

// A checkpoint is a header, entries and a checksum. docs/internals/formats.md has the fields.
const (
	magic       = "SLPW\x01" // with the version
	crcBytes    = 4
	headerBytes = len(magic) + 1 + 3*8 + crcBytes
	keyBytes    = 12
	// usualEntryBytes sizes the buffer.
	usualEntryBytes = 34
)

// The flags of the header, and of an entry.
const (
	flagExpired, flagAlone = 1, 2
	flagKafka, flagDigest  = 1, 2
	allFlags               = 3
)

var le = binary.LittleEndian

// Position says how much of its chain a checkpoint covers. The zero value is nothing.
type Position struct {
	// Next is the first seq that may be missing.
	Next segment.Seq
	// Slot is at or before the slot with that row.
	Slot segment.ID
}

func flagIf(set bool, flag byte) byte {
	if set {
		return flag
	}
	return 0
}

func beginCheckpoint(entries int) []byte {
	return make([]byte, headerBytes, headerBytes+entries*usualEntryBytes+crcBytes)
}

func appendEntry(b []byte, e *entry, kafka bool) []byte {
	digested := e.rows&hasDigest != 0
	b = append(b, flagIf(kafka, flagKafka)|flagIf(digested, flagDigest))
	b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, e.high), e.low)
	b = binary.AppendUvarint(b, e.sequence)
	b = binary.AppendUvarint(b, uint64(e.first))
	b = binary.AppendUvarint(b, uint64(e.rows&^hasDigest))
	if digested {
		b = binary.AppendUvarint(le.AppendUint64(b, e.sum), uint64(e.assigned))
	}
	return b
}

// appendBuckets appends the entries of a range of buckets.
func (t *Table) appendBuckets(b []byte, from, to int) []byte {
	for _, s := range []*set{&t.kafka, &t.native} {
		for _, bucket := range s.between(from, to) {
			for j := range bucket {
				b = appendEntry(b, &bucket[j], s == &t.kafka)
			}
		}
	}
	return b
}

func (t *Table) header(at Position) []byte {
	h := append([]byte(magic), flagIf(t.expired, flagExpired)|flagIf(t.alone, flagAlone))
	h = le.AppendUint64(h, uint64(at.Next))
	h = le.AppendUint64(h, uint64(at.Slot))
	h = le.AppendUint64(h, uint64(t.nativeFrom))
	return appendChecksum(h)
}

func checksum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

func appendChecksum(b []byte) []byte { return le.AppendUint32(b, checksum(b)) }

func hasChecksum(b []byte) bool {
	end := len(b) - crcBytes
	return checksum(b[:end]) == le.Uint32(b[end:])
}

// Encode returns the table as a checkpoint.
func (t *Table) Encode(at Position) []byte {
	b := t.appendBuckets(beginCheckpoint(t.Len()), 0, 1<<bucketBits)
	copy(b, t.header(at))
	return appendChecksum(b)
}

func corrupt(offset int, reason string) error {
	return &segment.CorruptionError{Offset: int64(offset), Reason: "producer checkpoint: " + reason}
}

func decodeHeader(b []byte) (*Table, Position, error) {
	if len(b) < headerBytes || !hasChecksum(b[:headerBytes]) {
		return nil, Position{}, corrupt(0, "the header is truncated or fails its checksum")
	}
	flags, fields := b[len(magic)], b[len(magic)+1:]
	if string(b[:len(magic)]) != magic || flags > allFlags {
		return nil, Position{}, corrupt(0, "unknown magic, version or flags")
	}
	t := &Table{nativeFrom: segment.Seq(le.Uint64(fields[16:])), expired: flags&flagExpired != 0, alone: flags&flagAlone != 0}
	return t, Position{Next: segment.Seq(le.Uint64(fields)), Slot: segment.ID(le.Uint64(fields[8:]))}, nil
}

// Decode reads a checkpoint. Its errors are structural.
func Decode(b []byte) (*Table, Position, error) {
	t, at, err := decodeHeader(b)
	if err != nil {
		return nil, Position{}, err
	}
	if len(b) < headerBytes+crcBytes || !hasChecksum(b) {
		return nil, Position{}, corrupt(headerBytes, "the entries are truncated or fail their checksum")
	}
	for r := (reader{rest: b[headerBytes : len(b)-crcBytes]}); len(r.rest) > 0; {
		offset := len(b) - crcBytes - len(r.rest)
		switch e, kafka := r.entry(); {
		case r.failed:
			return nil, Position{}, corrupt(offset, "invalid entry")
		case kafka:
			t.put(&t.kafka, &e)
		default:
			t.put(&t.native, &e)
		}
	}
	return t, at, nil
}

// reader returns zeros for the fields that it cannot read, and sets failed.
type reader struct {
	rest   []byte
	failed bool
}

func (r *reader) take(n int) []byte {
	if len(r.rest) < n {
		r.failed = true
		return make([]byte, n)
	}
	taken := r.rest[:n]
	r.rest = r.rest[n:]
	return taken
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.failed = true
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

func (r *reader) entry() (e entry, kafka bool) {
	flags, key := r.take(1)[0], r.take(keyBytes)
	e.high, e.low = binary.BigEndian.Uint64(key), binary.BigEndian.Uint32(key[8:])
	e.sequence, e.first = r.uvarint(), segment.Seq(r.uvarint())
	rows := r.uvarint()
	if flags > allFlags || e.first == 0 || rows >= hasDigest || e.first+segment.Seq(rows) <= e.first {
		r.failed = true
	}
	e.rows = uint32(rows)
	if flags&flagDigest != 0 {
		e.rows, e.sum, e.assigned = e.rows|hasDigest, le.Uint64(r.take(8)), int64(r.uvarint())
	}
	return e, flags&flagKafka != 0
}
