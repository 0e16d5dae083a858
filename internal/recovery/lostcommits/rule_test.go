package lostcommits_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
)

type database struct {
	*memory.Catalog
	catalog.NoServer
	timeline string
	stored   []byte
}

func (d *database) Server() catalog.Server { return d }

func (d *database) Timeline(context.Context) (string, error) { return d.timeline, nil }

// apply runs one step of a history. Any other word starts a server with that timeline.
func (d *database) apply(ctx context.Context, step string) error {
	rule, err := lostcommits.Read(ctx, d)
	if err != nil {
		return err
	}
	switch step {
	case "write":
		d.stored, err = json.Marshal(rule.Server)
	case "write-0.4":
		d.stored, err = json.Marshal(lostcommits.Server{Session: rule.Server.Session, Timeline: "1"})
	case "lossless", "lossy":
		_, err = d.UpdateState(ctx, rule.Declare(lostcommits.Failover(step)))
	case "report":
		err = lostcommits.Report(ctx, d, "rows")
	case "dismiss":
		err = lostcommits.Dismiss(ctx, d)
	default:
		d.Restore(d.Snapshot())
		d.timeline = step
	}
	return err
}

func after(t *testing.T, history string) *database {
	t.Helper()
	d := &database{Catalog: memory.New(memory.Options{})}
	for step := range strings.FieldsSeq(history) {
		if err := d.apply(t.Context(), step); err != nil {
			t.Fatalf("%s: %s: %v", history, step, err)
		}
	}
	return d
}

func TestPossible(t *testing.T) {
	for history, want := range map[string]bool{
		"a/1 write":                      false,
		"a/1 write a/1 a/1":              false,
		"a/1 write a/2":                  true,
		"a/1 write a/2 a/2":              true,
		"a/1 write b/1":                  true,
		"a/ write a/":                    true,
		"/1 write /1":                    true,
		"a/1 write-0.4 a/1":              false,
		"a/1 write-0.4 a/1 lossless a/2": false,
		"a/1 write-0.4 a/2":              true,
		"a/1 write-0.4 a/2 lossless":     true,
		"a/1/0 write a/1/7":              true,
		"a/1/7 write a/1/":               false,

		"a/1 lossless write a/2":                    false,
		"a/1 write lossless a/2 a/2 a/3":            false,
		"a/1 write a/1 lossless a/2":                false,
		"/ lossless / write / /":                    false,
		"a/1/0 lossless write a/2/7":                false,
		"a/1 lossless write a/2 lossless":           false,
		"a/1 lossless write b/2":                    true,
		"a/1/0 lossless write a/1/7":                true,
		"a/1 write a/2 lossless":                    true,
		"/ write / lossless /":                      true,
		"a/1 lossless write a/2 lossy":              true,
		"a/1 lossless write lossy a/2 lossless a/3": true,

		"a/1 write a/1 report":                          true,
		"a/1 lossless write a/2 report":                 true,
		"a/1 lossless write a/2 report dismiss":         true,
		"a/1 lossless a/2 report write a/3":             true,
		"a/1 lossless a/2 report write dismiss a/3":     false,
		"a/1 lossless a/2 report dismiss a/3 write a/4": false,
		"a/1 write report a/1":                          false,
		"a/1 report a/1 write a/1":                      false,
		"a/1 report write a/1 report":                   true,
	} {
		d := after(t, history)
		var earlier lostcommits.Server
		if err := json.Unmarshal(d.stored, &earlier); err != nil {
			t.Fatal(err)
		}
		rule, err := lostcommits.Read(t.Context(), d)
		if got := rule.Possible(earlier); err != nil || got != want {
			t.Errorf("%s: got %v, %v; want %v", history, got, err, want)
		}
	}
}

func TestEvidenceStaysUntilItIsDismissed(t *testing.T) {
	for history, want := range map[string]bool{
		"dismiss":                 false,
		"report a/1 lossless a/2": true,
		"report report dismiss":   false,
		"report dismiss report":   true,
	} {
		if got, err := lostcommits.ReadEvidence(t.Context(), after(t, history)); err != nil || (got != nil) != want {
			t.Errorf("%s: got %+v, %v", history, got, err)
		}
	}
}
