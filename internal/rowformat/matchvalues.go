package rowformat

import (
	"bytes"
	"hash/maphash"
	"iter"
	"slices"
	"sync/atomic"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// indexBits hold the index of any of MaxMatchValues.
const indexBits = 20

// indexEntry is the high bits of a key's hash, and the index of a value.
type indexEntry uint64

func (e indexEntry) index() int { return int(e & (1<<indexBits - 1)) }

func (e indexEntry) hash() uint64 { return uint64(e >> indexBits) }

func (e indexEntry) highBits() uint32 { return uint32(e >> 32) }

// valueIndex finds the values that may have a key. It stores no keys, so it takes a fifth of a map's memory.
type valueIndex struct {
	seed    maphash.Seed
	entries []indexEntry
	buckets buckets
	filter  bitFilter
}

func newValueIndex(values int) valueIndex {
	return valueIndex{seed: maphash.MakeSeed(), entries: make([]indexEntry, 0, values), filter: newBitFilter(values)}
}

func (x *valueIndex) entryOf(key []byte, index int) indexEntry {
	return indexEntry(maphash.Bytes(x.seed, key)<<indexBits | uint64(index))
}

func (x *valueIndex) add(key []byte, index int) { x.entries = append(x.entries, x.entryOf(key, index)) }

// sort must follow the last add.
func (x *valueIndex) sort() {
	for _, e := range x.entries { // in a loop of its own, the cache misses overlap
		x.filter.add(e.hash())
	}
	x.entries, x.buckets = sortIntoBuckets(x.entries, indexEntry.highBits)
}

// candidates yields the indexes of the values.
func (x *valueIndex) candidates(key []byte) iter.Seq[int] {
	return func(yield func(int) bool) {
		wanted := x.entryOf(key, 0)
		if !x.filter.mayHave(wanted.hash()) {
			return
		}
		start, end := x.buckets.rangeOf(wanted.highBits())
		for _, e := range x.entries[start:end] {
			if e.hash() == wanted.hash() && !yield(e.index()) {
				return
			}
		}
	}
}

func (x *valueIndex) mayHave(key []byte) bool {
	for range x.candidates(key) {
		return true
	}
	return false
}

// pathValues are the values of one path of Criteria.Where. Clones share them.
type pathValues struct {
	path    string
	values  []string
	first   int // the number of the first value
	index   valueIndex
	lengths []int // of the keys, sorted and distinct
	speller *speller
	seen    atomic.Bool // some row had the field
}

func newPathValues(path string, values []string, first int, speller *speller) *pathValues {
	p := &pathValues{path: path, values: values, first: first, index: newValueIndex(len(values)), speller: speller}
	var text, key []byte
	for i, value := range values {
		text = append(text[:0], value...)
		if isOwnKey(text) {
			p.add(text, i)
			continue
		}
		key = p.appendKey(key[:0], text)
		p.add(key, i)
		if isNumber(text) && !bytes.Equal(key, text) { // a longer text has it as it is written
			p.add(text, i)
		}
		if inner := textOfQuoted(text); inner != nil {
			key = p.appendKey(key[:0], inner)
			p.add(key, i)
		}
	}
	p.index.sort()
	return p
}

func (p *pathValues) add(key []byte, index int) {
	p.index.add(key, index)
	if at, found := slices.BinarySearch(p.lengths, len(key)); !found && len(key) > 0 {
		p.lengths = slices.Insert(p.lengths, at, len(key))
	}
}

// textOfQuoted returns the text of a value that is a JSON string, as jq or a CSV export writes it, or nil.
// It never returns the empty text, which is refused as a value.
func textOfQuoted(value []byte) []byte {
	if len(value) <= len(`""`) || value[0] != '"' || value[len(value)-1] != '"' || !validJSON(value) {
		return nil
	}
	return unquote(value)
}

func isNumber(text []byte) bool { return numberEnd(text, 0) == len(text) }

// isOwnKey accepts the usual ID or address, for which appendKey appends the text itself.
func isOwnKey(text []byte) bool {
	if len(text) == 0 {
		return false
	}
	if digitsEnd(text, 0) == len(text) {
		return len(text) <= maxZeros
	}
	return isOneValue(text) && !isNumber(text)
}

// appendKey appends what all spellings of a text or a number have in common, including the uncertain ones.
func (p *pathValues) appendKey(dst, text []byte) []byte {
	if isNumber(text) {
		return appendDecimal(dst, text)
	}
	if hasEscapes(text) {
		// The decoded text is in the part of dst that the key then replaces.
		start := len(dst)
		dst = appendFullyDecoded(dst, text)
		return append(dst[:start], p.appendPlainKey(dst[len(dst):], dst[start:])...)
	}
	return p.appendPlainKey(dst, text)
}

func (p *pathValues) appendPlainKey(dst, text []byte) []byte {
	start := len(dst)
	dst = p.speller.appendCanonical(dst, text)
	key := bytes.TrimSpace(squeeze(loosen(dst[start:])))
	if isNumber(key) {
		key = appendDecimal(dst[len(dst):], key)
	}
	return append(dst[:start], key...)
}

// compare tests a JSON value that is neither an object nor an array.
func (t *fieldTest) compare(field []byte) {
	text, isString := field, field[0] == '"'
	if isString {
		text = unquote(field)
	} else if field[0] == 'n' {
		return
	}
	if isOwnKey(text) && !t.index.mayHave(text) {
		return
	}
	t.compareText(text, isString)
	if isString && len(t.lengths) > 0 && len(t.fieldKey) > t.lengths[0] && !isOneValue(t.fieldKey) {
		t.steps++
		t.compareParts(text)
		t.steps--
	}
}

var outsideOneValue = func() (table [256]byte) {
	for c := range table {
		if !isLowerOrDigit(byte(c)) && !isOneOf(rune(c), ".@-_") {
			table[c] = 1
		}
	}
	return table
}()

// isOneValue accepts the key of a usual address or ID, of which no part is whole.
func isOneValue(key []byte) bool {
	var others byte
	for _, c := range key { // letters and digits alternate unpredictably, so it has no branch
		others |= outsideOneValue[c]
	}
	return others == 0 && isLowerOrDigit(key[0]) && isLowerOrDigit(key[len(key)-1])
}

func isLowerOrDigit(c byte) bool { return c-'a' <= 'z'-'a' || c-'0' <= 9 }

// compareParts finds the values that are whole inside a longer text. It looks up the parts that have
// the length of some key, so the values need no second table.
func (t *fieldTest) compareParts(field []byte) {
	if hasEscapes(field) {
		t.loose = appendFullyDecoded(t.loose[:0], field)
		field = t.loose
	}
	t.text = squeezeGaps(t.speller.appendCanonical(t.text[:0], field))
	t.loose = loosen(append(t.loose[:0], t.text...))
	for start := 0; start+t.lengths[0] <= len(t.loose); start++ {
		if !mayDivide(t.loose, start) {
			continue
		}
		for _, length := range t.lengths {
			end := start + length
			if end > len(t.loose) {
				break
			}
			if !mayDivide(t.loose, end) || !t.index.mayHave(t.loose[start:end]) {
				continue
			}
			if o := occurrenceAt(t.text, start, end); o.standsApart() {
				t.compareText(t.loose[start:end], true)
			}
		}
	}
}

// squeezeGaps is squeeze for a text that is not loosened yet. It keeps only a plus sign that joins two words.
func squeezeGaps(text []byte) []byte {
	text = squeeze(text)
	if bytes.IndexByte(text, '+') < 0 {
		return text
	}
	for i, c := range text {
		if c == '+' && (byteAt(text, i-1) == ' ' || isOneOf(rune(byteAt(text, i+1)), " +")) {
			text[i] = ' '
		}
	}
	return squeeze(text)
}

// mayDivide rules out the offsets inside a character, or inside a word of ASCII, in a loosened text.
func mayDivide(loose []byte, at int) bool {
	return utf8.RuneStart(byteAt(loose, at)) && (!isLowerOrDigit(byteAt(loose, at)) || !isLowerOrDigit(byteAt(loose, at-1)))
}

func (t *fieldTest) compareText(text []byte, isString bool) {
	t.fieldKey = t.appendKey(t.fieldKey[:0], text)
	for i := range t.index.candidates(t.fieldKey) {
		value := []byte(t.values[i])
		found := t.compareWith(value, text, isString)
		if inner := textOfQuoted(value); inner != nil {
			found = max(found, t.compareWith(inner, text, isString))
		}
		if found != notFound && t.steps > 0 {
			found = otherPlace
		}
		if found != notFound {
			t.note(int32(t.first+i), found)
		}
	}
}

// compareWith takes the text of a string, or a number or boolean as it is written.
func (t *fieldTest) compareWith(value, text []byte, isString bool) finding {
	if bytes.Equal(value, text) {
		return wholeValue
	}
	if t.valueKey = t.appendKey(t.valueKey[:0], value); !bytes.Equal(t.valueKey, t.fieldKey) {
		return notFound // only the hashes are equal
	}
	if isString && sameText(value, text) || !isString && isNumber(value) {
		return wholeValue
	}
	return otherSpelling
}

// sameText ignores escapes and the Unicode form. A plus sign is a space only among percent escapes.
func sameText(value, text []byte) bool {
	plainValue := norm.NFC.Bytes(appendFullyDecoded(nil, value))
	plainText := norm.NFC.Bytes(appendFullyDecoded(nil, text))
	if bytes.IndexByte(text, '%') >= 0 {
		return spells(plainText, plainValue)
	}
	return bytes.Equal(plainText, plainValue)
}
