package rowformat

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
)

// Splitter cuts input into records as it arrives. It examines each byte once, and does not
// validate JSON values.
type Splitter struct {
	Format Format
	// Objects means that each line is a JSON object, so that a CR between two of them ends a line.
	Objects bool

	rest     []byte // input that is in no record yet
	scanned  int    // bytes of rest known to be part of the next record
	lines    int    // line ends before rest
	closed   bool
	endsInCR bool // a line has ended with a CR alone
	done     bool // Raw: the record was returned

	array    arrayState
	elements int // of the array, that are in a record already
	depth    int
	quoted   bool
	prev     byte // the last byte outside strings that is not white space
}

// arrayState is what may come next in a top-level JSON array.
type arrayState int

const (
	outsideArray arrayState = iota
	elementOrEnd
	elementOnly
	commaOrEnd
)

// Record is the input for one row.
type Record struct {
	Data    []byte
	Line    int // where it starts, from 1
	Element int // its number in a top-level JSON array, from 1; 0 outside one
}

// Place returns where the record is in the input.
func (r Record) Place() Place { return Place{r.Line, r.Element} }

// Place names a record in a message.
type Place struct{ line, element int }

func (p Place) String() string {
	if p.element == 0 {
		return fmt.Sprintf("line %d", p.line)
	}
	return fmt.Sprintf("line %d, element %d", p.line, p.element)
}

// Add appends input. Records refer to it, so the caller must not reuse it.
func (s *Splitter) Add(data []byte) {
	if len(s.rest) == 0 {
		s.rest = data[:len(data):len(data)]
		return
	}
	s.rest = append(s.rest, data...)
}

// Close marks the end of the input, which completes the last record.
func (s *Splitter) Close() { s.closed = true }

// Line is the number of the line on which the next record starts.
func (s *Splitter) Line() int { return s.lines + 1 }

// Place is where the next record starts.
func (s *Splitter) Place() Place {
	if s.array == outsideArray {
		return Place{line: s.Line()}
	}
	return Place{s.Line(), s.elements + 1}
}

// Buffered is the number of bytes that are in no record yet.
func (s *Splitter) Buffered() int { return len(s.rest) }

// Next returns the next complete record, if there is one. An error concerns Place.
func (s *Splitter) Next() (r Record, ok bool, err error) {
	switch s.Format {
	case JSON:
		return s.nextValue()
	case Raw:
		if ok, s.done = s.closed && !s.done, s.closed; ok {
			r = s.cut(len(s.rest))
		}
		return r, ok, nil
	default:
		r, ok = s.nextLine()
		return r, ok, nil
	}
}

func (s *Splitter) cut(n int) Record {
	r := Record{Data: s.rest[:n:n], Line: s.Line()}
	s.rest, s.scanned = s.rest[n:], 0
	return r
}

func (s *Splitter) nextLine() (Record, bool) {
	if end := s.lineEnd(); end >= 0 {
		r := s.cut(end)
		s.rest, s.lines = s.rest[1:], s.lines+1
		return r, true
	}
	if s.scanned = len(s.rest); !s.closed || s.scanned == 0 {
		return Record{}, false
	}
	return s.cut(s.scanned), true
}

// lineEnd returns the index of the byte that ends the next line, or -1.
func (s *Splitter) lineEnd() int {
	if s.endsInCR { // searching for an LF first would read all of the input for each line
		return indexFrom(s.scanned, bytes.IndexAny(s.rest[s.scanned:], "\r\n"))
	}
	lf := indexFrom(s.scanned, bytes.IndexByte(s.rest[s.scanned:], '\n'))
	if !s.Objects {
		return lf
	}
	line := s.rest
	if lf >= 0 {
		line = s.rest[:lf]
	}
	for from := max(s.scanned-1, 0); ; {
		cr := indexFrom(from, bytes.IndexByte(line[from:], '\r'))
		if cr < 0 {
			return lf
		}
		// Within one JSON value, no object can follow another without a comma.
		beforeObject := bytes.HasPrefix(line[cr+1:], []byte{'{'})
		if beforeObject && bytes.HasSuffix(trimLineEnd(line[:cr]), []byte{'}'}) {
			s.endsInCR = true
			return len(bytes.TrimRight(line[:cr], "\r"))
		}
		from = cr + 1
	}
}

// indexFrom turns the result of a search that began at from into an index of the whole.
func indexFrom(from, found int) int {
	if found < 0 {
		return -1
	}
	return from + found
}

func (s *Splitter) nextValue() (Record, bool, error) {
	if s.scanned == 0 {
		if found, err := s.findValue(); !found {
			return Record{}, false, err
		}
		s.depth, s.quoted, s.prev = 0, false, ','
	}
	if !s.scanValue() {
		if !s.closed {
			return Record{}, false, nil
		}
		if s.array != outsideArray { // a number may have been cut short
			return Record{}, false, errOpenArray
		}
	}
	r := s.cut(min(s.scanned, len(s.rest)))
	s.lines += bytes.Count(r.Data, []byte{'\n'})
	if s.array != outsideArray {
		s.elements++
		s.array, r.Element = commaOrEnd, s.elements
	}
	return r, true, nil
}

var errOpenArray = errors.New("the input ends inside a JSON array")

// findValue skips white space, byte order marks and the punctuation of top-level arrays.
func (s *Splitter) findValue() (bool, error) {
	for ; len(s.rest) > 0; s.rest = s.rest[1:] {
		switch c := s.rest[0]; {
		case c == '\n':
			s.lines++
		case isSpace(c):
		case c == utf8BOM[0] && len(s.rest) < len(utf8BOM) && !s.closed:
			return false, nil
		case s.array == outsideArray && bytes.HasPrefix(s.rest, []byte(utf8BOM)):
			s.rest = s.rest[len(utf8BOM)-1:]
		case c == '[' && s.array == outsideArray:
			s.array, s.elements = elementOrEnd, 0
		case c == ']' && (s.array == elementOrEnd || s.array == commaOrEnd):
			s.array = outsideArray
		case c == ',' && s.array == commaOrEnd:
			s.array = elementOnly
		case s.array == commaOrEnd:
			return false, errors.New("not valid JSON: expected a comma or ] after an array element")
		default:
			return true, nil
		}
	}
	if s.closed && s.array != outsideArray {
		return false, errOpenArray
	}
	return false, nil
}

// scanValue reports whether it reached the end of the value. A truncated event ends where the
// next one starts, so that its error is not delayed until the end of the input.
func (s *Splitter) scanValue() bool {
	for s.scanned < len(s.rest) {
		if s.quoted {
			if s.scanned += literalPrefix(s.rest[s.scanned:]); s.scanned == len(s.rest) {
				break
			}
		}
		c := s.rest[s.scanned]
		if s.depth == 0 && !s.quoted && s.scanned > 0 && (isSpace(c) || c == ',' || c == ']') {
			return true // a number or literal
		}
		s.scanned++
		switch {
		case s.quoted && c == '\\':
			s.scanned++
		case c == '"':
			if s.quoted, s.prev = !s.quoted, c; !s.quoted && s.depth == 0 {
				return true
			}
		case s.quoted && c == '\n':
			return true
		case s.quoted || isSpace(c):
		case c == '{' || c == '[':
			if strings.IndexByte("[,:", s.prev) < 0 {
				return true
			}
			s.depth, s.prev = s.depth+1, c
		case c == '}' || c == ']':
			if s.depth, s.prev = s.depth-1, c; s.depth <= 0 {
				return true
			}
		default:
			s.prev = c
		}
	}
	return false
}
