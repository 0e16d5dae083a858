package rowformat

import (
	"bytes"
	"slices"
)

// missesPerShape spares rows of many shapes most of the cost of learning them.
const missesPerShape = 32

// rowShape is a JSON object without its strings, numbers and literals. Most rows have the shape of an
// earlier one, and comparing with that shape takes half as long as parsing.
//
// The row must have no backslash, so that none of its strings holds an object. The shape alone then
// decides that the row is valid, and which of its values a path leads to.
type rowShape struct {
	slots []shapeSlot
	end   string // the text after the last slot
	// untilNext counts the rows of other shapes before another one is learned.
	untilNext int
}

// shapeSlot is the place of one string, number or literal.
type shapeSlot struct {
	before     string
	test       *fieldTest // nil if no path leads here
	start, end int        // in the current row
}

// search tests a row and returns true if the row has the shape.
func (s *rowShape) search(text []byte) bool {
	if !s.fits(text) {
		return false
	}
	for i := range s.slots {
		if slot := &s.slots[i]; slot.test != nil {
			slot.test.searchAt("", text[slot.start:slot.end])
		}
	}
	return true
}

func (s *rowShape) fits(text []byte) bool {
	at := 0
	for i := range s.slots {
		slot := &s.slots[i]
		slot.start = at + len(slot.before)
		if slot.start >= len(text) || string(text[at:slot.start]) != slot.before {
			return false
		}
		switch text[slot.start] {
		case '{', '[':
			return false
		case '"':
			at = stringEnd(text, slot.start)
		default:
			at = valueEnd(text, slot.start, 0)
		}
		if slot.end = at; at == invalid {
			return false
		}
	}
	return len(s.slots) > 0 && string(text[at:]) == s.end
}

// learn takes the shape of a valid object that the searches have just parsed.
func (s *rowShape) learn(text []byte, searches []fieldSearch) {
	if s.untilNext > 0 {
		s.untilNext--
		return
	}
	if slices.ContainsFunc(searches, func(f fieldSearch) bool { return f.test.reachedIndirectly || f.test.doubt != "" }) {
		return
	}
	s.slots, s.untilNext = s.slots[:0], missesPerShape
	done := 0
	for start := 0; start < len(text); {
		if c := text[start]; isSpace(c) || isOneOf(rune(c), "{}[],:") {
			start++
			continue
		}
		end := valueEnd(text, start, 0)
		if isName := byteAt(text, spaceEnd(text, end)) == ':'; !isName {
			s.slots = append(s.slots, shapeSlot{before: string(text[done:start]), test: testThatReached(&text[start], searches)})
			done = end
		}
		start = end
	}
	s.end = string(text[done:])
}

func testThatReached(value *byte, searches []fieldSearch) *fieldTest {
	for _, f := range searches {
		if slices.Contains(f.test.reached, value) {
			return f.test
		}
	}
	return nil
}

func hasBackslash(text []byte) bool { return bytes.IndexByte(text, '\\') >= 0 }
