package txn

import (
	"regexp"
	"strconv"
	"testing"
)

func FuzzSeriesOf(f *testing.F) {
	for _, id := range []string{"", "-", "orders-3-17", "orders-17", "a-b-1", "a-1-+2", "-0-0", "a-1-99999999999999999999"} {
		f.Add(id)
	}
	shape := regexp.MustCompile(`(?s)^(.*-(\d+))-(\d+)$`)
	f.Fuzz(func(t *testing.T, id string) {
		series, n, ok := SeriesOf(id)
		parts := shape.FindStringSubmatch(id)
		if parts == nil {
			parts = make([]string, 4)
		}
		_, taskErr := strconv.ParseUint(parts[2], 10, 64)
		want, err := strconv.ParseUint(parts[3], 10, 64)
		if ok != (taskErr == nil && err == nil) {
			t.Fatalf("%q is in a series: %v", id, ok)
		}
		matches := series == parts[1] && n == want
		if ok && !matches {
			t.Fatalf("%q is number %d of %q", id, n, series)
		}
	})
}
