//go:build unix

package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/catalogrows"
)

// judgeGrowth returns the findings of 80 samples, in each of which a kind gains rows and the database restarts.
func judgeGrowth(kind catalogrows.Kind, rowsPerSample int) []string {
	g := &gameDay{run: &run{report: newReport()}, scale: 1}
	u := &usage{gameDay: g, began: time.Now().Add(-2 * time.Hour), samples: map[resource][]int64{}}
	for n := range 80 {
		g.add(databaseRestarts, 1)
		u.noteCatalog(&catalogrows.Census{Rows: map[catalogrows.Kind][]catalogrows.Row{
			"ref": make([]catalogrows.Row, 3000+n%10*100),
			kind:  make([]catalogrows.Row, n*rowsPerSample),
		}}, map[string]int64{"state": 5000})
	}
	u.judge("catalog")
	return g.findings
}

func TestGameCatalogLevel(t *testing.T) {
	for name, c := range map[string]struct {
		kind          catalogrows.Kind
		rowsPerSample int
		findings      int
	}{
		"history within a fixed bound":     {"audit", 100, 0},
		"history that restarts explain":    {"state void-range", 16, 0},
		"more than restarts explain":       {"state void-range", 17, 1},
		"chains without a reshard":         {"chain", 1, 1},
		"a leak that the total would hide": {"state writers/", 1, 1},
		"a leak of objects":                {"object", 3, 1},
		"an unknown table":                 {"new_table", 1, 1},
	} {
		findings := judgeGrowth(c.kind, c.rowsPerSample)
		if len(findings) != c.findings {
			t.Errorf("%s: the findings are %q, want %d", name, findings, c.findings)
		}
		for _, finding := range findings {
			if !strings.Contains(finding, string(c.kind)) {
				t.Errorf("%s: %q does not name the kind", name, finding)
			}
		}
	}
}
