package oldcopies

import (
	"fmt"
	"slices"
	"testing"
)

func TestRowsUnderSkipsOtherPrefixes(t *testing.T) {
	var table, want []string
	for _, group := range []struct {
		prefix string
		rows   int
	}{{"a/", 5 * trackedPage}, {"b/", trackedPage + 1}, {"c/", 2}, {"d/", 1}, {"f/", 5 * trackedPage}, {"g/", 1}, {"h/", 5 * trackedPage}} {
		for i := range group.rows {
			table = append(table, fmt.Sprintf("%s%05d", group.prefix, i))
		}
	}
	prefixes := []string{"b/", "d/", "e/", "g/"}
	for _, id := range table {
		if slices.Contains(prefixes, id[:2]) {
			want = append(want, id)
		}
	}
	queries := 0
	got, err := rowsUnder(prefixes, func(id string) string { return id }, func(after string) ([]string, error) {
		queries++
		i, _ := slices.BinarySearch(table, after+"\x00")
		return table[i:min(i+trackedPage, len(table))], nil
	})
	if err != nil || !slices.Equal(got, want) || queries != 3 {
		t.Errorf("%d rows in %d queries, want %d in 3: %v", len(got), queries, len(want), err)
	}
}
