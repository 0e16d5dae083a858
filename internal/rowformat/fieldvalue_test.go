package rowformat

import (
	"encoding/json"
	"math/big"
	"strconv"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/base/timetext"
)

// FuzzFieldsAgreeWithTheStandardLibrary also compares the fast forms of times with timetext.
func FuzzFieldsAgreeWithTheStandardLibrary(f *testing.F) {
	for _, seed := range []string{
		`0`, `-0`, `-0.0`, `12`, `1.0`, `1e3`, `12e-1`, `1200E-2`, `9223372036854775807`, `9223372036854775808`, `-9223372036854775808`,
		`9007199254740993`, `9007199254740993.0`, `9007199254740994`, `1e30`, `1e999`, `1e-999`, `0e999`, `true`, `[]`, `{}`,
		`1799000000`, `1799000000123`, `1799000000123456`, `1799000000123456789`, `1799000000.5`, `"1799000000"`, `199901021504`,
		`"71"`, `"007"`, `"-"`, `"19.90"`, `"1e3 "`,
		`""`, `"é\n\u00e9\ud83d\ude00\\ud800"`, `"\ud800"`, `"\udc00\ufffd"`, `"\ufffd"`, "\"\xff\"",
		`"2027-01-04T10:00:00.123456789+05:30"`, `"2027-01-04 10:00:00,5"`, `"2027-01-04 10:00:00 +0100"`, `"2027-02-30T10:00:00Z"`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		r := NewFieldReader([]string{"a.b"})
		if !json.Valid(value) || !r.Read([]byte(`{"a":{"b":`+string(value)+`}}`), false) {
			return
		}
		field, err := r.Field(0)
		if err != nil {
			t.Fatal(err)
		}
		if field == nil {
			return
		}
		text := ""
		isString := json.Unmarshal(field, &text) == nil
		if field.isNumber() {
			text = string(field)
		}
		got, err := field.Text(new([]byte))
		if fits := field.isNumber() || isString && !LossyJSON(field, text); fits != (err == nil) || fits && string(got) != text {
			t.Errorf("%s as a string is %q, %v", field, got, err)
		}
		if !isString {
			text = string(field)
		}
		if at, err := field.Time(); err == nil {
			if want, _, _ := timetext.ParseTime(text); !at.Equal(want) {
				t.Errorf("%s as a time is %v, want %v", field, at, want)
			}
		}
		if n, err := field.Int64(); isString && err == nil && strconv.FormatInt(n, 10) != text {
			t.Errorf("%s as an integer is %d", field, n)
		}
		if number, err := field.Float64(); isString && err == nil {
			if want, err := strconv.ParseFloat(text, 64); err != nil || number != want {
				t.Errorf("%s as a float is %v", field, number)
			}
		}
		_, exponent, _ := strings.Cut(strings.ToLower(text), "e")
		if field.isNumber() && len(exponent) <= 4 {
			checkNumber(t, field, exponent != "")
		}
	})
}

func checkNumber(t *testing.T, field Field, hasExponent bool) {
	exact, _ := new(big.Rat).SetString(string(field))
	n, err := field.Int64()
	if fits := exact.IsInt() && exact.Num().IsInt64(); fits != (err == nil) || fits && n != exact.Num().Int64() {
		t.Errorf("%s as an integer is %d, %v", field, n, err)
	}
	nearest, isExact := exact.Float64()
	inRange := new(big.Rat).SetFloat64(nearest) != nil && (nearest != 0 || isExact)
	mayRound := hasExponent || !exact.IsInt()
	number, err := field.Float64()
	if fits := inRange && (isExact || mayRound); fits != (err == nil) || fits && number != nearest {
		t.Errorf("%s as a float is %v, %v", field, number, err)
	}
}
