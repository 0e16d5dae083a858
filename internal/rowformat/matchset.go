package rowformat

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/strandline/strandline/internal/otlp/otlprow"
)

// Up to fewTexts, a search for each is faster than one rolling hash.
const fewTexts = 4

// textSet finds all occurrences of the values of Criteria.Contains in a loosened text. It is immutable.
type textSet struct {
	values     []string
	keepsSpace bool // around the values
	speller    *speller

	// entries are sorted by their heads, and then by their loosened texts.
	entries []textEntry
	buckets buckets // by head
	// texts has the loosened texts that differ from their values.
	texts             strings.Builder
	shortest, longest int

	anchor *textAnchor // nil if the texts share none
	probes []textProbe // one per entry, if there are few
	// filter has the hash of the first shortest bytes of each text.
	filter  bitFilter
	leaving uint64 // the weight of the byte that leaves the hash
	// inHead has the bytes that occur in the first shortest bytes of any text.
	inHead [256]bool

	// These say that some value can be what an OTLP row shows but does not store as text.
	hasScalar, spansFields bool
	// hasWords means that some value has a space between words, so squeezed texts are searched too.
	hasWords bool
}

type textEntry struct {
	start, end uint32 // in texts; both are 0 if the text is the value
	// head is a part of the hash of the text's first shortest bytes. It spares most comparisons of texts.
	head uint32
	// prefix is the last earlier entry whose text starts this one, or -1.
	prefix int32
	// origin is the index of the value, and the flags below. A million entries then take 20 MB.
	origin int32
}

const (
	// decodedEntry means that the text is the value without its escapes.
	decodedEntry = 1 << (indexBits + iota)
	// squeezedEntry means that the text has other white space than the value.
	squeezedEntry
)

func (e *textEntry) value() int32 { return e.origin & (1<<indexBits - 1) }

func (e *textEntry) is(flag int32) bool { return e.origin&flag != 0 }

func newTextSet(values []string, keepsSpace bool, speller *speller) *textSet {
	s := &textSet{values: values, keepsSpace: keepsSpace, speller: speller, entries: make([]textEntry, 0, len(values)), leaving: 1}
	for i, value := range values {
		if isOneValue([]byte(value)) { // most values of a long list need no copy
			isAddress := strings.IndexByte(value, '@') >= 0
			s.hasScalar = s.hasScalar || !isAddress && otlprow.MayBeScalar(value)
			s.addEntry(textEntry{origin: int32(i)})
			continue
		}
		s.add(textEntry{origin: int32(i)})
		if hasEscapes([]byte(value)) {
			decoded := appendFullyDecoded(nil, []byte(value))
			if len(decoded) < len(value) && bytes.ContainsFunc(decoded, isWord) {
				s.add(textEntry{origin: int32(i) | decodedEntry})
			}
		}
	}
	s.anchor = newTextAnchor(len(s.entries), func(i int) string { return s.textOf(&s.entries[i]) })
	s.indexHeads()
	s.sortEntries()
	if len(s.entries) <= fewTexts {
		for i := range s.entries {
			s.probes = append(s.probes, newCanonicalProbe([]byte(s.textOf(&s.entries[i]))))
		}
	}
	return s
}

func (s *textSet) indexHeads() {
	s.filter = newBitFilter(len(s.entries))
	for i := range s.entries {
		e := &s.entries[i]
		first := []byte(s.textOf(e)[:s.shortest])
		for _, c := range first {
			s.inHead[c] = true
		}
		hash := hashOf(first)
		s.filter.add(hash)
		e.head = headOf(hash)
	}
	for range s.shortest {
		s.leaving *= hashFactor
	}
}

func headOf(hash uint64) uint32 { return uint32(hash * hashFactor >> 32) }

// sortEntries also links the prefixes. A text has the head of each of its prefixes.
func (s *textSet) sortEntries() {
	s.entries, s.buckets = sortIntoBuckets(s.entries, func(e textEntry) uint32 { return e.head })
	for i, end := range s.buckets.starts[1:] {
		slices.SortFunc(s.entries[s.buckets.starts[i]:end], s.compareEntries)
	}
	for i := range s.entries {
		e := &s.entries[i]
		e.prefix = -1
		if i > 0 && s.entries[i-1].head == e.head { // otherwise its text is not even loaded
			e.prefix = s.prefixFrom(int32(i-1), e.head, []byte(s.textOf(e)))
		}
	}
}

func (s *textSet) compareEntries(a, b textEntry) int {
	if a.head != b.head {
		return cmp.Compare(a.head, b.head)
	}
	return strings.Compare(s.textOf(&a), s.textOf(&b))
}

func (s *textSet) add(e textEntry) {
	text := s.appendValue(nil, &e)
	s.hasScalar = s.hasScalar || otlprow.MayBeScalar(string(text))
	s.spansFields = s.spansFields || otlprow.MaySpanFields(s.valueOf(&e))
	loosen(text)
	s.addText(e, text)
	if !bytes.ContainsFunc(text, unicode.IsSpace) {
		return
	}
	squeezed := squeeze(bytes.Clone(text))
	s.hasWords = s.hasWords || hasWords(squeezed)
	if !bytes.Equal(squeezed, text) {
		e.origin |= squeezedEntry
		s.addText(e, squeezed)
	}
}

func hasWords(squeezed []byte) bool { return bytes.IndexByte(bytes.TrimSpace(squeezed), ' ') >= 0 }

func (s *textSet) addText(e textEntry, text []byte) {
	e.start = uint32(s.texts.Len())
	s.texts.Write(text)
	e.end = uint32(s.texts.Len())
	s.addEntry(e)
}

func (s *textSet) addEntry(e textEntry) {
	text := s.textOf(&e)
	if len(s.entries) == 0 || len(text) < s.shortest {
		s.shortest = len(text)
	}
	s.entries, s.longest = append(s.entries, e), max(s.longest, len(text))
}

// appendValue appends an entry's canonical text, which is not loosened.
func (s *textSet) appendValue(dst []byte, e *textEntry) []byte {
	value := []byte(s.valueOf(e))
	if e.is(decodedEntry) {
		value = appendFullyDecoded(nil, value)
	}
	return s.speller.appendCanonical(dst, value)
}

func (s *textSet) valueOf(e *textEntry) string {
	if s.keepsSpace {
		return s.values[e.value()]
	}
	return trimText(s.values[e.value()])
}

func (s *textSet) textOf(e *textEntry) string {
	if e.end == 0 {
		return s.values[e.value()]
	}
	return s.texts.String()[e.start:e.end]
}

// prefixFrom returns the first entry in a chain of prefixes that starts a text, or -1.
func (s *textSet) prefixFrom(entry int32, head uint32, text []byte) int32 {
	if entry < 0 || s.entries[entry].head != head {
		return -1
	}
	for entry >= 0 && !bytes.HasPrefix(text, []byte(s.textOf(&s.entries[entry]))) {
		entry = s.entries[entry].prefix
	}
	return entry
}

func hashOf(b []byte) (h uint64) {
	for _, c := range b {
		h = h*hashFactor + uint64(c)
	}
	return h
}

// next returns the first offset from an offset at which texts start, and the longest of them. The
// others are its chain of prefixes. The entry is -1 if there is none.
func (s *textSet) next(loose []byte, from int) (at int, entry int32) {
	shortest, leaving, filter := s.shortest, s.leaving, s.filter
	for at = s.nextHead(loose, from); at >= 0; at = s.nextHead(loose, at+shortest+1) {
		for hash := hashOf(loose[at : at+shortest]); ; at++ {
			if filter.mayHave(hash) {
				if entry = s.longestAt(loose[at:], headOf(hash)); entry >= 0 {
					return at, entry
				}
			}
			if at+shortest == len(loose) || !s.inHead[loose[at+shortest]] {
				break
			}
			hash = hash*hashFactor + (uint64(loose[at+shortest]) - uint64(loose[at])*leaving)
		}
	}
	return 0, -1
}

// nextHead returns the first offset from an offset at which shortest bytes are all in some head, or -1.
// It looks at their end first, so that it skips most of a text with punctuation.
func (s *textSet) nextHead(loose []byte, from int) int {
	for checked := from; from+s.shortest <= len(loose); {
		end := from + s.shortest
		start := end
		for start > checked && s.inHead[loose[start-1]] {
			start--
		}
		if start == checked {
			return from
		}
		from, checked = start, end
	}
	return -1
}

// longestAt relies on the order: each text that starts loose also starts the last one that sorts at or before it.
func (s *textSet) longestAt(loose []byte, head uint32) int32 {
	start, end := s.buckets.rangeOf(head)
	after, _ := slices.BinarySearchFunc(s.entries[start:end], loose, func(e textEntry, loose []byte) int {
		if e.head != head {
			return cmp.Compare(e.head, head)
		}
		if s.textOf(&e) <= string(loose) {
			return -1
		}
		return 1
	})
	return s.prefixFrom(start+int32(after)-1, head, loose)
}

func (s *textSet) in(loose []byte) bool {
	if s.probes == nil {
		_, entry := s.next(loose, 0)
		return entry >= 0
	}
	return slices.ContainsFunc(s.entries, func(e textEntry) bool { return bytes.Contains(loose, []byte(s.textOf(&e))) })
}

func (s *textSet) probesExclude(data []byte) bool {
	for i := range s.probes {
		if !s.probes[i].excludes(data) {
			return false
		}
	}
	return s.probes != nil
}

// newCanonicalProbe leaves out the characters of a loosened text that the data can spell otherwise.
func newCanonicalProbe(loose []byte) textProbe {
	const other = 0xff
	ascii := bytes.Clone(loose)
	for i, c := range ascii {
		if hasAccent := byteAt(loose, i+1) >= utf8.RuneSelf; hasAccent || c == ' ' || c == '\'' {
			ascii[i] = other
		}
	}
	p := newTextProbe(ascii)
	if bytes.IndexByte(ascii, 'i') >= 0 {
		p.aliases = append(p.aliases, []byte("ı"), []byte(string(combiningDot)))
	}
	return p
}

// prefilter rules out the data that has no value in any spelling, not even as a substring. It is for one goroutine.
type prefilter struct {
	set            *textSet
	loose, decoded []byte
}

func (p *prefilter) mayHave(data []byte) bool {
	for level := 0; !p.hasUnescaped(data); level++ {
		if level == maxDecodeLevels || !hasEscapes(data) {
			return false
		}
		p.decoded = appendDecoded(p.decoded[:0], data, lettersAreEscapes) // in place from the second level on
		if len(p.decoded) == len(data) {
			return false
		}
		data = p.decoded
	}
	return true
}

func (p *prefilter) hasUnescaped(data []byte) bool {
	if p.set.anchor != nil && p.set.anchor.excludes(data) {
		return false
	}
	if p.set.probesExclude(data) {
		return false
	}
	if p.set.hasWords { // no overlap of windows covers every run of white space
		p.loose = p.set.speller.appendCanonical(p.loose[:0], data)
		return p.set.in(squeeze(loosen(p.loose)))
	}
	overlap := utf8.UTFMax * p.set.longest // a letter can be longer in upper case
	for start := 0; start < len(data); start += foldWindow {
		p.loose = p.set.speller.appendCanonical(p.loose[:0], data[start:min(start+foldWindow+overlap, len(data))])
		if p.set.in(loosen(p.loose)) {
			return true
		}
	}
	return false
}
