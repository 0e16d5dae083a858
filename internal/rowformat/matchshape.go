package rowformat

import (
	"bytes"
	"slices"
)

const (
	// missesPerShape spares rows of many shapes most of the cost of learning them.
	missesPerShape = 32
	// maxShapes bounds the alternatives that a row is compared with. All are forgotten when one more occurs.
	maxShapes = 32
	// partsPerShape bounds their memory, because a shape with more parts counts as several.
	partsPerShape = 128
)

// rowShapes are JSON objects without their strings, numbers and literals. Most rows have the shape of an
// earlier one, and comparing with that shape is much faster than parsing.
//
// None of the row's strings may hold an object. The shape alone then decides that the row is valid, and
// which of its values a path leads to. Shapes that start alike share their first parts, so a row is read once.
type rowShapes struct {
	first *shapePart
	count int
	// untilNext counts the rows of other shapes before another one is learned.
	untilNext int
	row       *paddedRow
}

// shapePart is the text before a value, or after the last one.
type shapePart struct {
	text string
	head textHead
	// next follows the value, and is nil in a last part. other is what another shape has in place of this part.
	next, other *shapePart
	start, end  int // of the value in the current row
	// targets are set in a last part, because the whole shape decides where a path leads.
	targets []shapeTarget
}

// shapeTarget is the part before a value that a path leads to.
type shapeTarget struct {
	part *shapePart
	test *fieldTest
}

// search tests a row and returns true if the row has a known shape.
func (s *rowShapes) search(text []byte) bool {
	last := s.lastPartOf(text)
	if last == nil {
		return false
	}
	for _, target := range last.targets {
		target.test.searchScalar(text[target.part.start:target.part.end])
	}
	return true
}

// lastPartOf returns nil if the row has no known shape.
func (s *rowShapes) lastPartOf(text []byte) *shapePart {
	if s.first == nil || len(text) > maxPaddedBytes {
		return nil
	}
	s.row.set(text)
	for part, at := s.row.skipUsual(s.first, 0); part != nil; part, at = s.row.skipUsual(part, at) {
		start := at + len(part.text)
		hasText := len(part.text) <= headBytes || bytes.HasPrefix(text[at:], []byte(part.text))
		if hasText && part.next == nil && start == len(text) {
			return part
		}
		end := invalid
		if hasText && part.next != nil {
			end = scalarEnd(text, start)
		}
		if end == invalid {
			part = part.other
			continue
		}
		part.start, part.end = start, end
		part, at = part.next, end
	}
	return nil
}

// skipUsual follows the parts that are short, and have a plain string or number after them. It returns
// another part whose head the row has, or nil. It makes no call, so that its variables stay in registers.
func (r *paddedRow) skipUsual(part *shapePart, at int) (*shapePart, int) {
	for part != nil {
		if !r.has(at, &part.head) {
			part = part.other
			continue
		}
		if len(part.text) > headBytes || part.next == nil {
			break
		}
		start := at + len(part.text)
		var end int
		if r.byteAt(start) == '"' {
			end = r.literalEnd(start+1) + 1
			if r.byteAt(end-1) != '"' {
				break
			}
		} else {
			end = r.digitsEnd(start)
			if hasLeadingZero := r.byteAt(start) == '0' && end > start+1; hasLeadingZero || end == start {
				break
			}
			if r.byteAt(end) == '.' {
				end = r.digitsEnd(end + 1)
			}
			if r.byteAt(end-1) == '.' || r.byteAt(end)|' ' == 'e' {
				break
			}
		}
		part.start, part.end = start, end
		part, at = part.next, end
	}
	return part, at
}

// scalarEnd is valueEnd for a number, a literal, or a string that cannot hold JSON.
func scalarEnd(text []byte, start int) int {
	if c := byteAt(text, start); c == '{' || c == '[' || c == '"' && mayHoldJSON(text[start:]) {
		return invalid
	}
	return valueEnd(text, start, 0)
}

// learn adds the shape of a valid object without a backslash, which the searches have just parsed.
func (s *rowShapes) learn(text []byte, searches []fieldSearch) {
	if s.untilNext > 0 {
		s.untilNext--
		return
	}
	isIndirect := func(f fieldSearch) bool { return f.test.reachedIndirectly || f.test.doubt != "" }
	if len(text) > maxPaddedBytes || slices.ContainsFunc(searches, isIndirect) {
		return
	}
	if s.row == nil {
		s.row = new(paddedRow)
	}
	if s.count >= maxShapes {
		s.first, s.count = nil, 0
	}
	var targets []shapeTarget
	link, done, parts := &s.first, 0, 0
	for start, end := range scalars(text) {
		if isName := byteAt(text, spaceEnd(text, end)) == ':'; isName {
			continue
		}
		part := partAt(link, text[done:start])
		for _, f := range searches {
			if slices.Contains(f.test.reached, &text[start]) {
				targets = append(targets, shapeTarget{part, f.test})
			}
		}
		link, done, parts = &part.next, end, parts+1
	}
	partAt(link, text[done:]).targets = targets
	s.count, s.untilNext = s.count+1+parts/partsPerShape, missesPerShape
}

// partAt finds a part among the alternatives at a link, or adds it.
func partAt(link **shapePart, text []byte) *shapePart {
	for ; *link != nil; link = &(*link).other {
		if (*link).text == string(text) {
			return *link
		}
	}
	*link = &shapePart{text: string(text), head: newTextHead(text)}
	return *link
}

func hasBackslash(text []byte) bool { return bytes.IndexByte(text, '\\') >= 0 }
