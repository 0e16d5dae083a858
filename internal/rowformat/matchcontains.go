package rowformat

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/otlp/otlprow"
)

// place is what a text is in its row.
type place uint8

const (
	inValue place = iota
	// inPersonName is the value of a field such as name or full_name.
	inPersonName
	inFieldName
	// acrossFields is a whole document or header, for the values that have a name too, such as "id":42.
	acrossFields
	// acrossOTLPFields is the line that shows an OTLP record. Its colons are not in the row.
	acrossOTLPFields
	// inBinary has no boundaries that can be trusted.
	inBinary
	// inRemainder is the bytes of something that was searched in its decoded form.
	inRemainder
	// inGuess is one reading of binary data.
	inGuess
)

// containsMatcher is the part of a Matcher for Criteria.Contains. A prefilter rules out most data. The
// rest is divided into names and values, and each occurrence in those is judged by its neighbours.
type containsMatcher struct {
	condition
	prefilter
	substring bool
	casing    casing

	view, nextView, canonical, searched, value, rendered []byte
}

func (m *containsMatcher) searchRecord(r *topic.Record, value *content, decode RecordDecoder) {
	m.searchContent(value)
	if len(r.Key) > 0 {
		key := content{data: r.Key, isKey: true, decode: decode}
		m.searchContent(&key)
	}
	for _, h := range r.Headers {
		m.searchHeader(h)
	}
	m.searchTxn(r.Txn)
}

func (m *containsMatcher) searchTxn(txn []byte) {
	if len(txn) > 0 && m.mayHave(txn) {
		m.searchEmbedded(txn)
	}
}

func (m *containsMatcher) searchContent(c *content) {
	switch kind := kindOf(c.data); {
	case !c.isKey && looksLikeOTLP(c.data, kind) && m.searchOTLP(c.data):
	case kind == binaryData:
		m.searchBinary(c)
	default:
		if kind == otherText && !m.searchNumber(c.data, c.isKey) {
			m.doubt = reasonEncoding
		}
		m.searchDocument(trimBOM(c.data))
	}
}

func (m *containsMatcher) searchBinary(c *content) {
	text, failure := c.unframed()
	raw := inBinary
	switch {
	case text != nil:
		m.searchDocument(text)
		raw = inRemainder // the text has bytes in base64, and omits the fields that the schema lacks
	case failure != "":
		m.doubt = failure
	case !m.searchNumber(c.data, c.isKey):
		m.doubt = reasonBinary
	}
	if m.mayHave(c.data) {
		m.searchText(c.data, raw)
	}
}

// searchNumber reads a binary key or header as Kafka's serializers write integers and UUIDs.
func (m *containsMatcher) searchNumber(data []byte, isKeyOrHeader bool) (ok bool) {
	if !isKeyOrHeader {
		return false
	}
	text := m.rendered[:0]
	switch len(data) {
	case 1:
		text = strconv.AppendInt(text, int64(data[0]), 10)
	case 2:
		text = strconv.AppendInt(text, int64(int16(binary.BigEndian.Uint16(data))), 10)
	case 4:
		text = strconv.AppendInt(text, int64(int32(binary.BigEndian.Uint32(data))), 10)
		text = strconv.AppendInt(append(text, '\n'), int64(int32(binary.LittleEndian.Uint32(data))), 10)
	case 8:
		text = strconv.AppendInt(text, int64(binary.BigEndian.Uint64(data)), 10)
		text = strconv.AppendInt(append(text, '\n'), int64(binary.LittleEndian.Uint64(data)), 10)
	case 16:
		for _, group := range [][]byte{data[:4], data[4:6], data[6:8], data[8:10], data[10:]} {
			text = append(hex.AppendEncode(text, group), '-')
		}
		text = hex.AppendEncode(append(text[:len(text)-1], '\n'), data)
	default:
		return false
	}
	if m.rendered = text; m.mayHave(text) {
		m.searchText(text, inGuess)
	}
	return true
}

func (m *containsMatcher) searchHeader(h topic.Header) {
	if kindOf(h.Value) != utf8Text && !m.searchNumber(h.Value, true) {
		m.doubt = reasonBinary
	}
	m.rendered = append(append(append(m.rendered[:0], h.Key...), ": "...), h.Value...)
	if !m.mayHave(m.rendered) {
		return
	}
	m.searchText(m.rendered[:len(h.Key)], inFieldName)
	m.searchEmbedded(h.Value)
	m.searchText(m.rendered, acrossFields)
}

// searchEmbedded searches a part of a row that is usually text.
func (m *containsMatcher) searchEmbedded(data []byte) {
	if kindOf(data) == binaryData {
		m.searchText(data, inBinary)
		return
	}
	m.searchValue(data, inValue, 0)
}

func (m *containsMatcher) searchDocument(text []byte) {
	if m.mayHave(text) {
		m.searchValue(text, inValue, 0)
	}
}

// searchValue searches a text that may be JSON, inside depth strings of JSON.
func (m *containsMatcher) searchValue(text []byte, at place, depth int) {
	if depth == maxDecodeLevels || !isJSONDocument(text) {
		m.searchText(text, at)
		return
	}
	at = inValue
	for start, end := range scalars(text) {
		token := text[start:end]
		switch {
		case token[0] != '"':
			m.searchText(token, inValue)
		case byteAt(text, spaceEnd(text, end)) == ':':
			name := unquote(token)
			m.searchText(name, inFieldName)
			at = placeOfValue(name)
		default:
			m.searchValue(unquote(token), at, depth+1)
		}
	}
	m.searchText(text, acrossFields)
}

// isJSONDocument accepts an object, an array or a string.
func isJSONDocument(text []byte) bool {
	first := byteAt(text, spaceEnd(text, 0))
	return (first == '{' || first == '[' || first == '"') && validJSON(text)
}

func placeOfValue(name []byte) place {
	if n := len(name) - len("name"); n >= 0 && bytes.EqualFold(name[n:], []byte("name")) {
		return inPersonName
	}
	return inValue
}

// searchText searches a text at each level of its escapes.
func (m *containsMatcher) searchText(text []byte, at place) {
	if !hasEscapes(text) {
		m.searchView(text, at, true)
		return
	}
	m.searchLevels(text, at, lettersAreEscapesInQuotes)
	if bytes.IndexByte(text, '\\') >= 0 {
		m.searchLevels(text, at, lettersAreEscapes)
	}
}

func (m *containsMatcher) searchLevels(text []byte, at place, rule escapeRule) {
	m.view = append(m.view[:0], text...)
	for level := 0; ; level++ {
		m.nextView = appendDecoded(m.nextView[:0], m.view, rule)
		isLast := len(m.nextView) == len(m.view)
		m.searchView(m.view, at, isLast && rule == lettersAreEscapesInQuotes)
		if isLast || level == maxDecodeLevels {
			return
		}
		m.view, m.nextView = m.nextView, m.view
	}
}

// searchView judges each occurrence in a text. Unless that is decoded, an escape may hide a neighbour.
func (m *containsMatcher) searchView(text []byte, at place, isDecoded bool) {
	m.canonical = m.set.speller.appendCanonical(m.canonical[:0], text)
	m.casing.reset(text, m.canonical)
	m.searched = loosen(append(m.searched[:0], m.canonical...))
	for start, entry := m.set.next(m.searched, 0); entry >= 0; start, entry = m.set.next(m.searched, start+1) {
		for ; entry >= 0; entry = m.set.entries[entry].prefix {
			e := &m.set.entries[entry]
			o := occurrenceAt(m.canonical, start, start+len(m.set.textOf(e)))
			if e.is(squeezedEntry) || !m.counts(e, at) || o.splitsLetter() {
				continue
			}
			found := m.judge(&o, e, at)
			isAsGiven := !e.is(decodedEntry) && strings.ContainsAny(m.set.valueOf(e), `\%`)
			if found == wholeValue && !isDecoded && !isAsGiven {
				found = partOfValue
			}
			if found != notFound {
				m.note(e.value(), found)
			}
		}
	}
	if m.set.hasWords && at != inGuess {
		m.searchSqueezed(at)
	}
}

// searchSqueezed finds the words of a value with other white space between them. That is never
// certain, because a tab or a line break can also separate two values.
func (m *containsMatcher) searchSqueezed(at place) {
	found := otherSpelling
	if m.isUndecoded(at) {
		found = inUndecoded
	}
	m.searched = squeeze(m.searched)
	for start, entry := m.set.next(m.searched, 0); entry >= 0; start, entry = m.set.next(m.searched, start+1) {
		for ; entry >= 0; entry = m.set.entries[entry].prefix {
			e := &m.set.entries[entry]
			o := occurrenceAt(m.searched, start, start+len(m.set.textOf(e)))
			isNew := m.findings.byValue[e.value()] <= inUndecoded
			if isNew && hasWords(o.value) && m.counts(e, at) && !o.splitsLetter() {
				m.note(e.value(), found)
			}
		}
	}
}

// counts reports whether an occurrence can change what is known of its value.
func (m *containsMatcher) counts(e *textEntry, at place) bool {
	known := m.findings.byValue[e.value()]
	if at == acrossOTLPFields && !otlprow.MaySpanFields(m.set.valueOf(e)) {
		return false
	}
	if at == acrossFields || at == acrossOTLPFields {
		return known != wholeValue && known != wholeName && known != partOfName && spansFields([]byte(m.set.textOf(e)))
	}
	if m.isUndecoded(at) {
		return known == notFound
	}
	return known != wholeValue
}

func (m *containsMatcher) isUndecoded(at place) bool {
	return at == inRemainder || at == inBinary && !m.substring
}

// spansFields reports whether a value has the punctuation of JSON, of a header or of an OTLP record's line.
func spansFields(value []byte) bool { return bytes.ContainsAny(value, `="[]{},:`) }

func (m *containsMatcher) judge(o *occurrence, e *textEntry, at place) finding {
	switch {
	case at == inGuess && o.isWhole():
		return otherSpelling
	case at == inGuess:
		return notFound
	case m.isUndecoded(at):
		return inUndecoded
	}
	inName, isWholeName := o.inName()
	if at == inFieldName {
		inName, isWholeName = true, len(o.value) == len(m.canonical)
	}
	m.value = m.set.appendValue(m.value[:0], e)
	switch {
	case inName && isWholeName:
		return wholeName
	case inName && o.inWord() && !m.substring && !isDigit(o.edge(o.before)):
		return insideName
	case inName:
		return partOfName
	case !m.substring && m.isPartial(o, at):
		return partOfValue
	case !spells(o.value, m.value):
		return otherSpelling
	}
	return wholeValue
}

// isPartial takes an occurrence of m.value.
func (m *containsMatcher) isPartial(o *occurrence, at place) bool {
	if !o.isWhole() {
		return true
	}
	isName := mayBeName(m.value)
	if at == inPersonName && (isName || hasWords(m.value)) && o.hasNeighbour() {
		return true
	}
	return isName && o.inLongerName(&m.casing)
}
