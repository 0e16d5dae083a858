package catalogrows

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/catalog/statetable"
)

var testRun = Run{ReadGrace: time.Minute, OrphanGrace: 5 * time.Minute, Epochs: 2, Chains: 18, DatabaseRestarts: 3, TransactionalIDs: 6}

// fullCensus has each kind of history exactly at its bound in testRun.
func fullCensus() *Census {
	burned := Row{Age: 24*time.Hour + lateness, Lifetime: new(24 * time.Hour)}
	abort := Row{Age: 22*time.Minute + lateness}
	c := &Census{Rows: map[Kind][]Row{
		burnedIntents: {burned}, lateChecks: {burned}, "state txn/aborts/": {abort}, "state txn/hidden/": {abort},
	}}
	for k, n := range map[Kind]int{
		"state erasure/receipts/": 40_000, "state erasure/repeats/": 40_000, "state erasure/coverage/": 40_000, "state erasure/uncertain/": 40_000, "state erasure/rows/": 2066,
		"state erasure/searches/": 200_000,
		"audit":                   571_000, "state volumes/": 256, trimmedSlots: 38, "term": 40, "topology": 2, "chain": 18, "mirror_gate": 18,
		"marker sweep": 18, "state arrivals/": 18, "state clean/": 18, "state expiry/": 18, voidRanges: 64, voidAborts: 18,
	} {
		c.Rows[k] = make([]Row, n)
	}
	c.Rows["chain"][0].Amount = 40
	c.Rows[trimmedSlots][0].Amount = 64 << 20
	return c
}

func wantFindings(t *testing.T, c *Census, want ...Kind) {
	t.Helper()
	findings := c.Check(testRun)
	if !slices.Equal(slices.Sorted(maps.Keys(findings)), want) {
		t.Errorf("the findings are %v, want one for each of %q", findings, want)
	}
}

func TestOneRowBeyondAnyBoundIsAFinding(t *testing.T) {
	wantFindings(t, fullCensus())
	for k := range history {
		c := fullCensus()
		leaked := c.Rows[k][len(c.Rows[k])-1]
		leaked.Age += time.Second
		c.Rows[k] = append(c.Rows[k], leaked)
		wantFindings(t, c, k)
	}
}

func TestYoungBurnedKeyNeedsATimelyRemoval(t *testing.T) {
	for _, lifetime := range []*time.Duration{nil, new(25 * time.Hour)} {
		wantFindings(t, &Census{Rows: map[Kind][]Row{burnedIntents: {{Lifetime: lifetime}}}}, burnedIntents)
	}
}

func TestUnknownKindIsAFinding(t *testing.T) {
	for _, k := range []Kind{"new_table", "marker new-duty", stateKind("new/key"), stateKind("txn/new/key"), stateKind("erasure/new/key")} {
		wantFindings(t, &Census{Rows: map[Kind][]Row{k: {{}}}}, k)
	}
}

func TestEveryStateFamilyHasAKind(t *testing.T) {
	for _, f := range statetable.Families {
		hasSeveralKinds := f.Prefix == statetable.Transactions || f.Prefix == statetable.Erasure
		if !hasSeveralKinds && !stateKind(f.Prefix+"key").known() {
			t.Errorf("the state family %s has no kind; add it to kinds.go", f.Prefix)
		}
	}
}

// documentedBounds reads the tables of the manual whose first column has kinds. The second has their bound.
func documentedBounds(t *testing.T) map[Kind]string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/internals/catalog-rows.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "# History in the catalog\n")
	section, _, _ = strings.Cut(section, "\n#")
	quoted := regexp.MustCompile("`([^`]+)`")
	bounds := map[Kind]string{}
	for line := range strings.Lines(section) {
		if !strings.HasPrefix(line, "| `") {
			continue
		}
		cells := strings.Split(line, "|")
		for _, match := range quoted.FindAllStringSubmatch(cells[1], -1) {
			bounds[Kind(match[1])] = strings.TrimSpace(cells[2])
		}
	}
	return bounds
}

func TestManualStatesTheCheckedBounds(t *testing.T) {
	documented := documentedBounds(t)
	for k, b := range history {
		if documented[k] != b.String() {
			t.Errorf("catalog-rows.md bounds %q by %q, but the check by %q", k, documented[k], b)
		}
	}
	for _, k := range LiveKinds() {
		if documented[k] == "" {
			t.Errorf("catalog-rows.md does not say what bounds the live kind %q", k)
		}
	}
	for k := range documented {
		if !k.known() {
			t.Errorf("catalog-rows.md lists %q, which the check does not know", k)
		}
	}
}
