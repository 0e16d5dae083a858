package localtier

import (
	"hash/maphash"
	"strings"
)

// streamNames lists the streams of a segment by number. A copy stays valid while more are added.
type streamNames struct {
	text string   // all names, back to back
	ends []uint32 // in text
}

func (n *streamNames) len() int { return len(n.ends) }

func (n *streamNames) name(number uint32) string {
	if number == 0 {
		return n.text[:n.ends[0]]
	}
	return n.text[n.ends[number-1]:n.ends[number]]
}

// streamNumbers numbers streams in the order in which they are added. A writer keeps one for each local
// segment, and a segment can have nearly as many streams as frames. So this is a hash table without
// pointers, which takes a quarter of the memory of a map. The zero value is empty.
type streamNumbers struct {
	streamNames
	builder strings.Builder // of text
	seed    maphash.Seed
	slots   []uint32 // a stream's number plus one, or 0; at most half are used, and their count is a power of two
}

// number reports false for a stream that has not been added.
func (n *streamNumbers) number(stream string) (uint32, bool) {
	if len(n.slots) == 0 {
		return 0, false
	}
	slot := *slotOf(n, stream, maphash.String(n.seed, stream))
	return slot - 1, slot != 0
}

// numberOfBytes is number without a conversion, which would allocate for a long name.
func (n *streamNumbers) numberOfBytes(stream []byte) (uint32, bool) {
	if len(n.slots) == 0 {
		return 0, false
	}
	slot := *slotOf(n, stream, maphash.Bytes(n.seed, stream))
	return slot - 1, slot != 0
}

// slotOf returns the stream's slot, or the free one where it belongs.
func slotOf[T string | []byte](n *streamNumbers, stream T, hash uint64) *uint32 {
	for mask := uint64(len(n.slots) - 1); ; hash++ {
		if slot := &n.slots[hash&mask]; *slot == 0 || n.name(*slot-1) == string(stream) {
			return slot
		}
	}
}

// add numbers a new stream, and copies its name.
func (n *streamNumbers) add(stream string) uint32 {
	if 2*n.len() >= len(n.slots) {
		n.grow()
	}
	number := uint32(n.len())
	n.builder.WriteString(stream)
	n.text = n.builder.String()
	n.ends = append(n.ends, uint32(len(n.text))) // the names are part of a segment, whose offsets fit 32 bits
	n.place(number)
	return number
}

func (n *streamNumbers) grow() {
	n.seed, n.slots = maphash.MakeSeed(), make([]uint32, max(2*len(n.slots), 4))
	for number := range uint32(n.len()) {
		n.place(number)
	}
}

func (n *streamNumbers) place(number uint32) {
	stream := n.name(number)
	*slotOf(n, stream, maphash.String(n.seed, stream)) = number + 1
}
