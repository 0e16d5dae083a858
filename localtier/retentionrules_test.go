package localtier

import (
	"fmt"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
)

func TestWatermarkWaitsForPrefixRules(t *testing.T) {
	w := newWorld(t, 1)
	a := w.open("a")
	w.slots(a, 3)
	w.keepRows(1)
	for i, rules := range []string{fmt.Sprintf(`{"s":%d}`, 24*time.Hour), `{}`} {
		change := catalog.StateChange{Key: catalog.PrefixRulesKey, Value: []byte(rules), Expect: catalog.AnyVersion}
		if _, err := w.cat.UpdateState(t.Context(), change); err != nil {
			t.Fatal(err)
		}
		if out := mustRetain(t, a); out.Raised != (i == 1) {
			t.Errorf("with rules %s: %+v", rules, out)
		}
	}
	if err := a.Close(t.Context()); err != nil {
		t.Error(err)
	}
}
