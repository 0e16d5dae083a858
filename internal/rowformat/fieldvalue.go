package rowformat

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/strandline/strandline/internal/base/timetext"
)

// The errors do not quote the value, which can be large.
var (
	errInvalidText = errors.New("the string is not valid UTF-8")
	errSurrogate   = errors.New("the string has half of a surrogate pair")
	errFraction    = errors.New("the number has a fraction")
	errIntRange    = errors.New("the number is out of range for int64")
	errFloatRange  = errors.New("the number is out of range for float64")
	errInexact     = errors.New("float64 cannot hold the integer exactly")
	errQuotedInt   = errors.New("the string is not a plain integer, such as 71")
	errQuotedFloat = errors.New("the string is not a plain number, such as 7.1")
	errRounded     = errors.New("float64 cannot hold all digits of the string")
	errNotTime     = errors.New("the value is not a valid time, such as 2027-01-04T15:04:05Z, or a Unix time")
	errShortTime   = errors.New("the string is neither a full date nor a Unix time of at least nine digits")
	errTimeRange   = errors.New("the time is outside the years 1 to 9999")
)

// Field is a valid JSON value other than null. Its methods return an error instead of another value.
type Field []byte

func (f Field) isNumber() bool { return f[0] == '-' || f[0]-'0' <= 9 }

func (f Field) kind() string {
	switch f[0] {
	case '"':
		return "a string"
	case 't', 'f':
		return "a boolean"
	case '{':
		return "an object"
	case '[':
		return "an array"
	}
	return "a number"
}

func (f Field) wrongType(want string) error {
	return errors.New("the value is " + f.kind() + ", not " + want)
}

// Text returns the content of a string, or a number as it is written. It points into f, or into what it appends to scratch.
func (f Field) Text(scratch *[]byte) ([]byte, error) {
	if f.isNumber() {
		return f, nil
	}
	if f[0] != '"' {
		return nil, f.wrongType("a string")
	}
	text := f[1 : len(f)-1]
	if !utf8.Valid(text) {
		return nil, errInvalidText
	}
	if bytes.IndexByte(text, '\\') < 0 {
		return text, nil
	}
	start := len(*scratch)
	*scratch = appendUnescaped(*scratch, text)
	text = (*scratch)[start:]
	if bytes.Contains(text, []byte("\uFFFD")) && replaced(f, string(text)) {
		return nil, errSurrogate
	}
	return text, nil
}

// Bool returns true or false.
func (f Field) Bool() (bool, error) {
	if f[0] != 't' && f[0] != 'f' {
		return false, f.wrongType("a boolean")
	}
	return f[0] == 't', nil
}

// smallInteger reads a number of at most 18 digits without a point or an exponent.
func smallInteger(number []byte) (n int64, ok bool) {
	digits := number
	if number[0] == '-' {
		digits = number[1:]
	}
	if len(digits) > 18 {
		return 0, false
	}
	for _, c := range digits {
		if c-'0' > 9 {
			return 0, false
		}
		n = 10*n + int64(c-'0')
	}
	if number[0] == '-' {
		return -n, true
	}
	return n, true
}

// quotedInt64 accepts only the text that the integer has itself, because an ID such as "007" or "1e3" is another one.
func (f Field) quotedInt64() (int64, error) {
	text := unquote(f)
	n, err := strconv.ParseInt(string(text), 10, 64)
	if errors.Is(err, strconv.ErrRange) {
		return 0, errIntRange
	}
	var buffer [20]byte
	if err != nil || !bytes.Equal(strconv.AppendInt(buffer[:0], n, 10), text) {
		return 0, errQuotedInt
	}
	return n, nil
}

// quotedFloat64 accepts a JSON number whose value the float keeps, so that it prints as the same decimal.
func (f Field) quotedFloat64() (float64, error) {
	text := Field(unquote(f))
	if len(text) == 0 || !text.isNumber() || isSpace(text[len(text)-1]) || !validJSON(text) {
		return 0, errQuotedFloat
	}
	number, err := text.Float64()
	if err != nil {
		return 0, err
	}
	if !bytes.ContainsAny(text, ".eE") { // Float64 has checked that an integer is exact
		return number, nil
	}
	var printed, want, got [32]byte
	if !bytes.Equal(appendDecimal(want[:0], text), appendDecimal(got[:0], strconv.AppendFloat(printed[:0], number, 'e', -1, 64))) {
		return 0, errRounded
	}
	return number, nil
}

// Int64 accepts every spelling of an integer, such as 1.0 and 1e3, and a string such as "71".
func (f Field) Int64() (int64, error) {
	if f[0] == '"' {
		return f.quotedInt64()
	}
	if !f.isNumber() {
		return 0, f.wrongType("an integer")
	}
	if n, ok := smallInteger(f); ok {
		return n, nil
	}
	var buffer [32]byte
	decimal := appendDecimal(buffer[:0], f)
	if bytes.Contains(decimal, []byte("e-")) {
		return 0, errFraction
	}
	n, err := strconv.ParseInt(string(decimal), 10, 64)
	if err != nil {
		return 0, errIntRange
	}
	return n, nil
}

// Float64 returns the nearest float to a number with a fraction or an exponent. An integer must be
// exact, and a string must lose no digit.
func (f Field) Float64() (float64, error) {
	if f[0] == '"' {
		return f.quotedFloat64()
	}
	if !f.isNumber() {
		return 0, f.wrongType("a number")
	}
	number, err := strconv.ParseFloat(string(f), 64)
	if err != nil {
		return 0, errFloatRange
	}
	if number != 0 && math.Abs(number) < 1<<53 {
		return number, nil
	}
	mantissa, hasExponent := []byte(f), false
	if at := bytes.IndexAny(f, "eE"); at >= 0 {
		mantissa, hasExponent = f[:at], true
	}
	whole, fraction, _ := bytes.Cut(mantissa, []byte("."))
	isInteger := !hasExponent && len(bytes.Trim(fraction, "0")) == 0
	switch {
	case number == 0 && bytes.ContainsAny(mantissa, "123456789"):
		return 0, errFloatRange
	case number != 0 && isInteger && strconv.FormatFloat(number, 'f', 0, 64) != string(whole):
		return 0, errInexact
	}
	return number, nil
}

// Time accepts the strings and numbers that a Decoder's TimeField can hold, except a string such as "2027".
func (f Field) Time() (time.Time, error) {
	text := []byte(f)
	switch {
	case f[0] == '"':
		text = unquote(f)
	case !f.isNumber():
		return time.Time{}, f.wrongType("a time")
	}
	t, common := commonTime(text)
	if !common {
		var err error
		var assumedUTC bool
		t, assumedUTC, err = timetext.ParseTime(string(text))
		if errors.Is(err, timetext.ErrRange) {
			return t, fmt.Errorf("the time is invalid: %w", err)
		}
		if err != nil {
			return t, errNotTime
		}
		if f[0] == '"' && !assumedUTC && isShortNumber(text, t) {
			return t, errShortTime
		}
	}
	const firstSecond, lastSecond = -62135596800, 253402300799
	if t.Unix() < firstSecond || t.Unix() > lastSecond {
		return t, errTimeRange
	}
	return t, nil
}

// isShortNumber reports whether a text that was read as t is more likely a part of a date than a Unix time.
func isShortNumber(text []byte, t time.Time) bool {
	const nineDigits = 100_000_000
	if t.Unix() <= -nineDigits || t.Unix() >= nineDigits {
		return false
	}
	_, err := strconv.ParseFloat(string(bytes.TrimSpace(text)), 64)
	return err == nil
}

// commonTime reads the most common forms as timetext.ParseTime does, but without an allocation.
func commonTime(text []byte) (t time.Time, ok bool) {
	const dateBytes = len(time.DateOnly)
	var buffer [len(time.RFC3339Nano)]byte
	if len(text) < dateBytes || len(text) > len(buffer) {
		return t, false
	}
	// The Unix times from 2001 to 2033 start with a one.
	if n, isInteger := smallInteger(text); isInteger && text[0] == '1' {
		switch len(text) {
		case 10:
			return time.Unix(n, 0), true
		case 13:
			return time.UnixMilli(n), true
		case 16:
			return time.UnixMicro(n), true
		}
	}
	if len(text) < len(time.DateTime) || text[dateBytes] != 'T' && text[dateBytes] != ' ' {
		return t, false
	}
	standard := append(buffer[:0], text...)
	standard[dateBytes] = 'T'
	last, sign := text[len(text)-1], text[len(text)-len("+00:00")]
	if hasZone := last == 'Z' || sign == '+' || sign == '-'; !hasZone {
		standard = append(standard, 'Z')
	}
	err := t.UnmarshalText(standard)
	return t, err == nil
}
