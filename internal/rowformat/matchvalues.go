package rowformat

import (
	"bytes"
	"hash/maphash"
	"slices"
	"sync/atomic"

	"golang.org/x/text/unicode/norm"
)

// indexBits hold the index of any of MaxMatchValues.
const indexBits = 20

// indexEntry is the high bits of a key's hash, and the index of a value.
type indexEntry uint64

func (e indexEntry) index() int { return int(e & (1<<indexBits - 1)) }

// valueIndex finds the values that may have a key. It stores no keys, so it takes a fifth of a map's memory.
type valueIndex struct {
	seed    maphash.Seed
	entries []indexEntry
	filter  bitFilter
}

func newValueIndex(values int) valueIndex {
	return valueIndex{seed: maphash.MakeSeed(), entries: make([]indexEntry, 0, values), filter: newBitFilter(values)}
}

func (x *valueIndex) hashOf(key []byte) uint64 { return maphash.Bytes(x.seed, key) >> indexBits }

func (x *valueIndex) add(key []byte, index int) {
	hash := x.hashOf(key)
	x.filter.add(hash)
	x.entries = append(x.entries, indexEntry(hash<<indexBits|uint64(index)))
}

// sort must follow the last add.
func (x *valueIndex) sort() { slices.Sort(x.entries) }

func (x *valueIndex) candidates(key []byte) []indexEntry {
	hash := x.hashOf(key)
	if !x.filter.mayHave(hash) {
		return nil
	}
	start, _ := slices.BinarySearch(x.entries, indexEntry(hash<<indexBits))
	end := start
	for end < len(x.entries) && uint64(x.entries[end]>>indexBits) == hash {
		end++
	}
	return x.entries[start:end]
}

// pathValues are the values of one path of Criteria.Where. Clones share them.
type pathValues struct {
	path    string
	values  []string
	first   int // the number of the first value
	index   valueIndex
	speller *speller
	seen    atomic.Bool // some row had the field
}

func newPathValues(path string, values []string, first int, speller *speller) *pathValues {
	p := &pathValues{path: path, values: values, first: first, index: newValueIndex(len(values)), speller: speller}
	var text, key []byte
	for i, value := range values {
		text = append(text[:0], value...)
		key = p.appendKey(key[:0], text)
		p.index.add(key, i)
		if inner := textOfQuoted(text); inner != nil {
			key = p.appendKey(key[:0], inner)
			p.index.add(key, i)
		}
	}
	p.index.sort()
	return p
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
	key := bytes.TrimSpace(loosen(dst[start:]))
	if isNumber(key) {
		key = appendDecimal(dst[len(dst):], key)
	}
	return append(dst[:start], key...)
}

// compare tests the JSON value of the field.
func (t *fieldTest) compare(field []byte) {
	text, isString := field, field[0] == '"'
	if isString {
		text = unquote(field)
	} else if field[0] == '{' || field[0] == '[' || field[0] == 'n' {
		return
	}
	t.fieldKey = t.appendKey(t.fieldKey[:0], text)
	for _, entry := range t.index.candidates(t.fieldKey) {
		value := []byte(t.values[entry.index()])
		found := t.compareWith(value, text, isString)
		if inner := textOfQuoted(value); inner != nil {
			found = max(found, t.compareWith(inner, text, isString))
		}
		if found == wholeValue && t.steps > 0 {
			found = otherPlace
		}
		if found != notFound {
			t.note(int32(t.first+entry.index()), found)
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
