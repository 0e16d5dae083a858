package httpapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/cespare/xxhash/v2"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/internal/streams/erasesearch"
)

// This file has the rules for the single values of an erasure. None quotes a value.

// minBroadRows spares a small selection, in which one person easily has most rows.
const minBroadRows = 5

// maxMaybeLists is below the number of hashes that a receipt keeps.
const maxMaybeLists = 200

// ValueError refuses an erasure because of one of its values. It is a broker.ErrInvalid.
type ValueError struct{ sdk.RefusedValue }

func (e *ValueError) Error() string {
	list := e.List
	if e.Path != "" {
		list = fmt.Sprintf("%s %q", e.List, e.Path)
	}
	return fmt.Sprintf("%v: nothing was erased, because value %d of %s %s", broker.ErrInvalid, e.Index+1, list, e.Reason)
}

func (*ValueError) Unwrap() error { return broker.ErrInvalid }

// valueList is the texts, the keys, or the values of one path.
type valueList struct {
	name, path string
	values     []string
	first      int // the matcher's number of its first value
}

// valueListsOf has the order in which a matcher numbers the values.
func valueListsOf(r *sdk.EraseRequest) []valueList {
	lists := []valueList{{name: "contains", values: r.Contains}, {name: "keys", values: r.Keys}}
	for _, path := range slices.Sorted(maps.Keys(r.Where)) {
		lists = append(lists, valueList{name: "where", path: path, values: r.Where[path]})
	}
	for i := 1; i < len(lists); i++ {
		lists[i].first = lists[i-1].first + len(lists[i-1].values)
	}
	return lists
}

func (l *valueList) refuse(index int, format string, args ...any) error {
	return &ValueError{sdk.RefusedValue{List: l.name, Path: l.path, Index: index, Reason: fmt.Sprintf(format, args...)}}
}

// checkPlaceholders refuses what tools write for a missing value, because other people's rows have that too.
func checkPlaceholders(r *sdk.EraseRequest) error {
	for _, l := range valueListsOf(r) {
		if l.name == "keys" && len(l.values) == 1 { // a key can have any bytes
			continue
		}
		if i := slices.IndexFunc(l.values, isPlaceholder); i >= 0 {
			return l.refuse(i, "has only punctuation, or is a placeholder for a missing value, so it identifies nobody; remove it")
		}
	}
	return nil
}

// isPlaceholder leaves the empty text to the matcher. It respects case, because Null and Nan are also names.
func isPlaceholder(value string) bool {
	isBracket := func(r rune) bool { return r == '<' || r == '>' || r == '(' || r == ')' || r == '[' || r == ']' }
	switch strings.TrimFunc(value, isBracket) { // Trim would build a set for each value
	case "NULL", "null", "nil", "None", "none", "undefined", "NaN", "nan", "NA", "N/A", "n/a", "#N/A", "#REF!", "#VALUE!", `\N`:
		return true
	}
	isContent := func(r rune) bool {
		isASCIISymbol := r <= unicode.MaxASCII && unicode.IsSymbol(r)
		return !isASCIISymbol && !unicode.IsPunct(r) && !unicode.IsSpace(r)
	}
	return value != "" && !strings.ContainsFunc(value, isContent)
}

// refuseBroadValues catches a stray entry in a list of people, such as a column's name or a country.
// A value that is alone in its list was chosen deliberately.
func refuseBroadValues(r *sdk.EraseRequest) func(*erasesearch.Findings) error {
	return func(f *erasesearch.Findings) error {
		isMost := func(rows uint64) bool { return rows >= minBroadRows && rows > f.Searched/2 }
		for _, l := range valueListsOf(r) {
			if len(l.values) < 2 {
				continue
			}
			for i, count := range f.Values[l.first:][:len(l.values)] {
				// An address or a number can be the key of a map. A word that heads the list is a column's name.
				isHeader := i == 0 && count.Names > 0 && !strings.ContainsAny(l.values[0], "@0123456789")
				if isHeader || isMost(count.Names) {
					return l.refuse(i, "is the name of a field in %s of %s; remove it, or erase it in a request of its own", printable.Count(count.Names, "row"), printable.Count(f.Searched, "searched row"))
				}
				if isMost(count.Rows) {
					return l.refuse(i, "matches %s of %s; remove it, or erase it in a request of its own", printable.Count(count.Rows, "row"), printable.Count(f.Searched, "searched row"))
				}
			}
		}
		return nil
	}
}

// requiredValues catches several values that were typed as one. A hint has only 16 bits of its value's hash.
func requiredValues(r *sdk.EraseRequest) (required []broker.RequiredValue) {
	for _, l := range valueListsOf(r) {
		for _, value := range r.MaybeLists {
			i := slices.Index(l.values, value)
			if i < 0 {
				continue
			}
			required = append(required, broker.RequiredValue{
				Value: l.first + i, Hint: fmt.Sprintf("%s %q %x", l.name, l.path, xxhash.Sum64String(value)>>48),
				Refusal: l.refuse(i, "has a comma or a semicolon, and matches no row; repeat the flag for each value, or write it in double quotes in a file if it is one value"),
			})
		}
	}
	return required
}

// matchesOf arranges the counts like the request, and counts the values without a row.
func matchesOf(r *sdk.EraseRequest, counts []erasesearch.ValueCount) (m sdk.ValueMatches, unmatched int) {
	for _, l := range valueListsOf(r) {
		if len(l.values) == 0 {
			continue
		}
		rows := make([]uint64, len(l.values))
		for i := range rows {
			if rows[i] = counts[l.first+i].Rows; rows[i] == 0 {
				unmatched++
			}
		}
		switch l.name {
		case "contains":
			m.Contains = rows
		case "keys":
			m.Keys = rows
		default:
			if m.Where == nil {
				m.Where = map[string][]uint64{}
			}
			m.Where[l.path] = rows
		}
	}
	return m, unmatched
}

// digestOf is the same for requests that match the same rows, in whatever order they have their values.
func digestOf(r *sdk.EraseRequest) uint64 {
	sum := xxhash.Sum64String(fmt.Sprint(r.All, r.Substring))
	for _, l := range valueListsOf(r) {
		var hash xxhash.Digest
		seed := xxhash.Sum64String(cmp.Or(l.path, "\x00"+l.name))
		for _, value := range l.values {
			hash.ResetWithSeed(seed)
			_, _ = hash.WriteString(value) // it cannot fail
			sum += hash.Sum64()
		}
	}
	return sum
}

func fieldsOf(r *sdk.EraseRequest, matcher *rowformat.Matcher) func() (seen, unseen []string) {
	return func() (seen, unseen []string) {
		unseen = matcher.UnseenPaths()
		return slices.DeleteFunc(slices.Sorted(maps.Keys(r.Where)), func(path string) bool { return slices.Contains(unseen, path) }), unseen
	}
}
