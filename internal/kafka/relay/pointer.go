package relay

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/relayobject"
)

// A private frame has the negated length of its body as its size. The body starts with its kind.
const (
	kindPointer = 1
	kindReceipt = 2

	pointerBytes = 1 + 5*4 + secretBytes + len(relayobject.ID{})
	receiptBytes = 1 + 3*4
	// maxObjectBytes has room for a window that was almost full before the largest message.
	maxObjectBytes = 2*windowBytes + maxMessageBytes
)

var errPrivateFrame = errors.New("the other writer sent an invalid relay frame; check that both run compatible versions")

// section is one receiver's part of an object.
type section struct {
	object     relayobject.ID // so that it can only name a key under relay/
	start, end int
}

// pointer takes the place of a message that is in the bucket.
type pointer struct {
	section
	offset int // in the object
	length int // before encryption
	runEnd int // of the connection's messages in the section, which are adjacent
	secret [secretBytes]byte
}

func appendPrivate(b []byte, kind byte, length int, fields ...int) []byte {
	b = append(binary.BigEndian.AppendUint32(b, uint32(-length)), kind)
	for _, f := range fields {
		b = binary.BigEndian.AppendUint32(b, uint32(f))
	}
	return b
}

// parseFields reports whether the body has the fields, and none is negative.
func parseFields(body []byte, kind byte, fields ...*int) bool {
	if len(body) < 1+4*len(fields) || body[0] != kind {
		return false
	}
	for i, f := range fields {
		*f = sizeOf(body[1+4*i:])
		if *f < 0 {
			return false
		}
	}
	return true
}

func (p *pointer) frame() []byte {
	b := appendPrivate(nil, kindPointer, pointerBytes, p.start, p.end, p.offset, p.length, p.runEnd)
	return append(append(b, p.secret[:]...), p.object[:]...)
}

func parsePointer(body []byte) (p pointer, _ error) {
	if len(body) != pointerBytes || !parseFields(body, kindPointer, &p.start, &p.end, &p.offset, &p.length, &p.runEnd) {
		return pointer{}, errPrivateFrame
	}
	rest := body[1+5*4:]
	p.secret = [secretBytes]byte(rest)
	p.object = relayobject.ID(rest[secretBytes:])
	bounded := 0 < p.length && p.length <= maxMessageBytes && p.end <= maxObjectBytes
	nested := p.start <= p.offset && sealedBytes(p.length) <= p.runEnd-p.offset && p.runEnd <= p.end
	if !bounded || !nested {
		return pointer{}, errPrivateFrame
	}
	return p, nil
}

// receipt reports what a receiver has done since its last one. The first allows pointers.
// Nothing waits for a receipt, because it can be stuck after a message that nobody reads.
type receipt struct {
	delivered int           // pointers
	gets      int           // requests to the bucket
	decline   time.Duration // how long the receiver wants no pointers
}

func (r receipt) frame() []byte {
	return appendPrivate(nil, kindReceipt, receiptBytes, r.delivered, r.gets, int(r.decline.Milliseconds()))
}

func parseReceipt(body []byte) (r receipt, _ error) {
	var millis int
	if len(body) != receiptBytes || !parseFields(body, kindReceipt, &r.delivered, &r.gets, &millis) {
		return receipt{}, errPrivateFrame
	}
	r.decline = time.Duration(millis) * time.Millisecond
	return r, nil
}
