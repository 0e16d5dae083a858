package rowformat

import (
	"bytes"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// This file decides whether an occurrence in a text is a whole value. Where the text can be read
// both ways, it is not, because an uncertain row is reported, but a deleted one is gone.

// contextBytes bounds what is examined on each side of an occurrence.
const contextBytes = 128

// endOfText is what a side returns after its last character.
const endOfText = -1

// side is the text before or after an occurrence, which is read away from it.
type side struct {
	text     []byte
	leftward bool
}

func (s side) next() (rune, side) {
	if len(s.text) == 0 {
		return endOfText, s
	}
	if s.leftward {
		r, size := utf8.DecodeLastRune(s.text)
		return r, side{s.text[:len(s.text)-size], true}
	}
	r, size := utf8.DecodeRune(s.text)
	return r, side{s.text[size:], false}
}

func (s side) peek() rune {
	r, _ := s.next()
	return r
}

// take divides the side at the first character that fails a test.
func (s side) take(test func(rune) bool) (taken []byte, rest side) {
	for rest = s; ; {
		r, after := rest.next()
		if r == endOfText || !test(r) {
			break
		}
		rest = after
	}
	if s.leftward {
		return s.text[len(rest.text):], rest
	}
	return s.text[:len(s.text)-len(rest.text)], rest
}

func (s side) skip(chars string) side {
	_, rest := s.take(func(r rune) bool { return isOneOf(r, chars) })
	return rest
}

func isOneOf(r rune, chars string) bool { return r != endOfText && strings.ContainsRune(chars, r) }
func isDigit(r rune) bool               { return '0' <= r && r <= '9' }
func isHex(r rune) bool                 { return isDigit(r) || 'a' <= r|' ' && r|' ' <= 'f' }
func isWord(r rune) bool                { return r == '_' || isAlphanumeric(r) }
func isNamePart(r rune) bool            { return isWord(r) || isOneOf(r, ".-@") }

func isAlphanumeric(r rune) bool {
	const zeroWidthJoiners = "\u200c\u200d\u00ad" // and the soft hyphen
	return unicode.IsLetter(r) || unicode.IsNumber(r) || unicode.IsMark(r) || isOneOf(r, zeroWidthJoiners)
}

// isUnspaced reports whether a script puts no space between its words and a Latin word or a number.
func isUnspaced(r rune) bool {
	return unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul, unicode.Thai, unicode.Lao, unicode.Khmer, unicode.Myanmar) ||
		isOneOf(r, "ー\u3099\u309a") // the marks that both kinds of kana share
}

func consistsOf(text []byte, chars string) bool { return len(bytes.Trim(text, chars)) == 0 }

const (
	digits     = "0123456789"
	phoneChars = digits + " +-()"
	// delimiters end a value by themselves, as in "id":42,
	delimiters = " \t\r\n\"=:;,/|&?()[]{}<>"
	hyphens    = "-‐‑‒–−﹣－"
	joiners    = ".+'@" + hyphens
)

// occurrence is a value at one place in a canonical text.
type occurrence struct {
	value         []byte
	before, after side
}

func occurrenceAt(text []byte, start, end int) occurrence {
	return occurrence{
		value:  text[start:end],
		before: side{text[max(start-contextBytes, 0):start], true},
		after:  side{text: text[end:min(end+contextBytes, len(text))]},
	}
}

// splitsLetter reports whether the last letter has an accent that the value lacks.
func (o *occurrence) splitsLetter() bool {
	r := o.after.peek()
	return '\u0300' <= r && r <= '\u036f'
}

func (o *occurrence) edge(s side) rune { return side{o.value, !s.leftward}.peek() }

// inWord reports whether a letter or digit touches the occurrence.
func (o *occurrence) inWord() bool {
	touches := func(s side) bool { return isAlphanumeric(s.peek()) && o.continuesWith(s, s.peek()) }
	return touches(o.before) || touches(o.after)
}

func (o *occurrence) continuesWith(s side, r rune) bool {
	if o.edge(s) < utf8.RuneSelf && r >= utf8.RuneSelf && isUnspaced(r) {
		return false
	}
	return isWord(r)
}

func (o *occurrence) isWhole() bool { return !o.continues(o.before) && !o.continues(o.after) }

// standsApart is isWhole for a search that must miss nothing, so 41,42 is a list and not a number.
func (o *occurrence) standsApart() bool {
	ends := func(s side) bool { return isOneOf(s.peek(), delimiters) || !o.continues(s) }
	return ends(o.before) && ends(o.after)
}

// continues reports whether the address, number or word extends to one side.
func (o *occurrence) continues(s side) bool {
	r, rest := s.next()
	if r == endOfText || isOneOf(o.edge(s), delimiters) {
		return false
	}
	if o.continuesWith(s, r) || o.numberContinues(s) {
		return true
	}
	if r == ':' {
		return o.hexGroupsContinue(rest)
	}
	if !o.continuesWith(s, rest.skip(joiners).peek()) {
		return false
	}
	isAddress := bytes.IndexByte(o.value, '@') >= 0
	switch {
	case r == '@' || isOneOf(r, hyphens):
		return true
	case r == '.': // several words are no address, so the dot ends a sentence or a file's name
		return !bytes.ContainsAny(o.value, " ")
	case r == '\'':
		return o.apostropheJoins(rest)
	case s.leftward:
		return isAddress && isOneOf(r, "+&%")
	case r == '+':
		_, end := rest.take(func(r rune) bool { return r != '@' && (isWord(r) || isOneOf(r, joiners)) })
		return !isAddress && end.peek() == '@'
	}
	return r == '%' // it may be an escape that is still encoded
}

// apostropheJoins is true for O'Brien, but neither for Ann's nor for b'ann'.
func (o *occurrence) apostropheJoins(rest side) bool {
	if o.before.peek() == '\'' && o.after.peek() == '\'' {
		return false
	}
	word, _ := rest.take(isWord)
	return rest.leftward || string(word) != "s"
}

// hexGroupsContinue finds the rest of a time of day, or of an IPv6 or MAC address, beyond a colon.
func (o *occurrence) hexGroupsContinue(rest side) bool {
	const maxGroup = 4
	if !consistsOf(o.value, digits+"abcdef:") {
		return false
	}
	if isGrouped := len(o.value) <= maxGroup || bytes.IndexByte(o.value, ':') >= 0; !isGrouped {
		return false
	}
	group, _ := rest.take(isWord)
	isHexGroup := len(group) > 0 && len(group) <= maxGroup && consistsOf(group, digits+"abcdef")
	return isHexGroup || rest.peek() == ':' || isDigit(rest.peek())
}

// numberContinues finds a sign, a fraction, or further groups of digits.
func (o *occurrence) numberContinues(s side) bool {
	if !isDigit(o.edge(s)) {
		return false
	}
	r, rest := s.next()
	isNumber := consistsOf(o.value, digits+".,")
	if s.leftward && isNumber && isOneOf(r, "-−.") {
		return true
	}
	if isExponent := s.leftward && r == '+' && rest.peek() == 'e'; isExponent && isDigit(rest.skip("e").peek()) {
		return true
	}
	if r == ' ' || r == '+' {
		return isDigit(rest.skip("()").peek()) && (r == '+' || o.inSpacedNumber())
	}
	if !isDigit(rest.peek()) {
		return false
	}
	switch r {
	case '.':
		return true
	case ',':
		return isNumber && o.inNumberWithCommas()
	case '/': // a date
		group, _ := rest.take(isWord)
		isDatePart := len(o.value) <= len("2027") || bytes.IndexByte(o.value, '/') >= 0
		return isDatePart && consistsOf(o.value, digits+"/") && len(group) <= len("2027") && consistsOf(group, digits)
	}
	return false
}

// inSpacedNumber tells the groups of a telephone or card number from the columns of a log line.
func (o *occurrence) inSpacedNumber() bool {
	for i := 1; i < len(o.value)-1; i++ {
		if isOneOf(rune(o.value[i]), " +") && isOneOf(rune(o.value[i-1]), digits+")") && isOneOf(rune(o.value[i+1]), digits+"(") {
			return true
		}
	}
	if !consistsOf(o.value, phoneChars) {
		return false
	}
	left, start := o.before.take(func(r rune) bool { return isOneOf(r, phoneChars) })
	plus := bytes.LastIndexByte(left, '+')
	hasCountryCode := plus >= 0 && byteAt(left, plus+1) != '0' // a time zone starts with 0
	isAllOfText := start.peek() == endOfText && o.after.skip(phoneChars).peek() == endOfText
	return hasCountryCode || isAllOfText
}

// inNumberWithCommas tells 1,420,000 and 42,5 from a list or a line of CSV.
func (o *occurrence) inNumberWithCommas() bool {
	inRun := func(r rune) bool { return isDigit(r) || r == ',' }
	left, start := o.before.take(inRun)
	right, end := o.after.take(inRun)
	inList := start.peek() == '[' || byteAt(left, 0) == ',' || bytes.HasSuffix(right, []byte(",")) && !isOneOf(end.peek(), " ")
	if inList {
		return false
	}
	const thousand = 3
	groups := strings.Split(strings.TrimSuffix(string(left)+string(o.value)+string(right), ","), ",")
	if len(groups) == 2 {
		return len(groups[1]) <= thousand
	}
	for _, group := range groups[1:] {
		if len(group) != thousand && len(group) != 2 { // India groups in twos
			return false
		}
	}
	return len(groups[0]) <= thousand && len(groups[len(groups)-1]) == thousand
}

// inName reports whether the occurrence is in a field's name in free text: in logfmt, a URL's query, a
// header, XML, or JSON that is part of a line. whole means that it is all of that name.
func (o *occurrence) inName() (in, whole bool) {
	for _, quote := range `"'` {
		if o.inQuotedName(quote) {
			return true, o.before.peek() == quote && o.after.peek() == quote
		}
	}
	if isOneOf(o.edge(o.after), delimiters) {
		isName := o.isNameWithPunctuation()
		return isName, isName
	}
	left, start := o.before.take(isNamePart)
	right, end := o.after.take(isNamePart)
	whole = len(left)+len(right) == 0
	if end.skip("[]").peek() == '=' {
		return true, whole
	}
	// An address or an ID before a colon is what a message is about, but a word may be a label.
	if !isLabel(slices.Concat(left, o.value, right)) {
		return false, false
	}
	if start.peek() == ':' { // a tag's namespace
		_, start = start.skip(":").take(isWord)
	}
	isTag := start.skip("/").peek() == '<' && isOneOf(end.peek(), "> /")
	return isTag || end.skip("'\" ").peek() == '=' || end.skip("'\"").peek() == ':', whole
}

// isLabel accepts a word such as phone, user_id or line-2.
func isLabel(text []byte) bool {
	const maxDigits = 2
	digits := 0
	for _, r := range string(text) {
		if !isWord(r) && r != '-' {
			return false
		}
		if isDigit(r) {
			digits++
		}
	}
	return digits <= maxDigits && !isDigit(rune(text[0]))
}

// isNameWithPunctuation accepts the values phone=, phone: and "phone", but no ID in base64 with its padding.
func (o *occurrence) isNameWithPunctuation() bool {
	name := bytes.Trim(o.value, `=:" `)
	if len(name) == 0 || !isLabel(name) {
		return false
	}
	next := o.after.peek()
	if o.edge(o.after) == '=' {
		return next != endOfText && !isOneOf(next, " \r\n&,;")
	}
	return bytes.IndexByte(o.value, ':') >= 0 || next == ':'
}

func (o *occurrence) inQuotedName(quote rune) bool {
	if bytes.ContainsRune(o.value, quote) {
		return false
	}
	notQuote := func(r rune) bool { return r != quote }
	_, start := o.before.take(notQuote)
	_, end := o.after.take(notQuote)
	opening, start := start.next()
	closing, end := end.next()
	return opening == quote && closing == quote && isOneOf(start.skip(" \t\r\n").peek(), "{,") && end.skip(" ").peek() == ':'
}
