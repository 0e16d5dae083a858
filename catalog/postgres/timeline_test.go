package postgres_test

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog/postgres"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

func TestOnlyAPromotionChangesTheTimeline(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	primary := pgserver.Start(t, pgserver.Options{})
	standby := primary.Standby(t, false)
	d, err := postgres.Open(t.Context(), postgres.Options{DSN: pgserver.DSN("postgres", primary, standby)})
	must(err)
	t.Cleanup(func() { _ = d.Close() })
	first, err := d.Timeline(t.Context())
	must(err)
	system, _, _ := strings.Cut(first, "/")
	if system == "" {
		t.Errorf("%q has no system identifier", first)
	}
	want := func(when, expected string) {
		t.Helper()
		if got, err := d.Timeline(t.Context()); err != nil || got != expected {
			t.Errorf("%s: %q, %v; want %q", when, got, err, expected)
		}
	}
	want("at first", system+"/00000001/0")
	standby.CaughtUp(t)
	must(primary.Kill())
	standby.Promote(t)
	promoted, err := d.Timeline(t.Context())
	must(err)
	if backup, ok := strings.CutPrefix(promoted, system+"/00000002/"); !ok || len(backup) < 2 {
		t.Errorf("after the promotion: %q; want timeline 2 and the time of a base backup", promoted)
	}
	must(standby.Restart(t.Context()))
	want("after a restart", promoted)
}
