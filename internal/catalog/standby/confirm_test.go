package standby

import (
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
)

func records(keys int, lastDelete int64, versions ...int64) (o Observation) {
	var found []catalog.StateRecord
	for _, v := range versions {
		found = append(found, catalog.StateRecord{Version: v})
	}
	o.Records(found, keys, catalog.StateRecord{Version: lastDelete})
	return o
}

func result(digest uint64) (o Observation) {
	o.Result(1, digest)
	return o
}

func TestOnlyNewObservationsNeedTheStandby(t *testing.T) {
	var a Acknowledged
	for _, seen := range []Observation{records(Listing, 1, 2, 3), result(6), result(7)} {
		if err := a.Confirm(t.Context(), seen, func() error { return nil }); err != nil {
			t.Fatal(err)
		}
	}
	a.Wrote(catalog.StateRecord{Version: 4})
	var restored Observation
	restored.Records([]catalog.StateRecord{{Version: 2, Updated: time.Unix(1, 0)}}, 1, catalog.StateRecord{})
	noStandby := func() error { return errors.New("no standby") }
	for name, c := range map[string]struct {
		seen  Observation
		isNew bool
	}{
		"the same listing":             {records(Listing, 1, 2, 3), false},
		"a listed record":              {records(1, 1, 3), false},
		"its own write":                {records(1, 1, 4), false},
		"a missing key":                {records(1, 1), false},
		"a record after a delete":      {records(1, 5, 3), false},
		"the same result":              {result(7), false},
		"a changed record":             {records(2, 1, 2, 5), true},
		"a missing key after a delete": {records(2, 5, 2), true},
		"a listing after a delete":     {records(Listing, 5, 2, 3), true},
		"a repeated version":           {restored, true},
		"another result":               {result(8), true},
		"an earlier result":            {result(6), true},
		"a refusal":                    {Observation{Incomplete: true}, true},
	} {
		for range 2 { // neither a diagnostic read nor a failure confirms anything
			if err := a.Confirm(Unconfirmed(t.Context()), c.seen, noStandby); err != nil {
				t.Errorf("%s, for diagnostics: %v", name, err)
			}
			if err := a.Confirm(t.Context(), c.seen, noStandby); (err != nil) != c.isNew {
				t.Errorf("%s: got %v", name, err)
			}
		}
	}
}

func TestAcknowledgedIsBoundedAndKeepsWhatIsRead(t *testing.T) {
	var a Acknowledged
	commits := 0
	for version := range int64(3 * generationSize) {
		a.Wrote(catalog.StateRecord{Version: version})
		if err := a.Confirm(t.Context(), result(7), func() error { commits++; return nil }); err != nil {
			t.Fatal(err)
		}
	}
	if size := len(a.recent) + len(a.older); commits != 1 || size > 2*generationSize {
		t.Errorf("%d commits, %d facts", commits, size)
	}
}
