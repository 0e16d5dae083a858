package main

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	mathrand "math/rand/v2"
)

// distinctBytes is so large that a compressor's window rarely holds the same bytes twice.
const distinctBytes = 128 << 20

// records makes random records that start with a number. Those for servers are hexadecimal text,
// which every protocol carries unescaped.
type records struct {
	size int
	text bool
	pool []byte // with -distinct, each record is copied from here
}

func newRecords(t task, text bool) records {
	r := records{size: t.RecordBytes, text: text}
	if t.Distinct {
		r.pool = r.random(distinctBytes)
	}
	return r
}

func (r records) random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // documented never to fail
	if r.text {
		return hex.AppendEncode(nil, b[:(n+1)/2])[:n]
	}
	return b
}

// renew turns rec into record number n.
func (r records) renew(rec []byte, n uint64) {
	if r.pool != nil {
		copy(rec, r.pool[mathrand.IntN(len(r.pool)-len(rec)):])
	}
	if !r.text {
		binary.LittleEndian.PutUint64(rec, n)
		return
	}
	var b [4]byte
	binary.BigEndian.PutUint32(b[:], uint32(n))
	hex.Encode(rec, b[:])
}

func (r records) number(rec []byte) (uint64, error) {
	if len(rec) != r.size {
		return 0, fmt.Errorf("a record has %d bytes instead of %d", len(rec), r.size)
	}
	if !r.text {
		return binary.LittleEndian.Uint64(rec), nil
	}
	var b [4]byte
	_, err := hex.Decode(b[:], rec[:8])
	return uint64(binary.BigEndian.Uint32(b[:])), err
}
