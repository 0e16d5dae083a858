package postgres_test

import (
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
	want := func(when, expected string) {
		t.Helper()
		if got, err := d.Timeline(t.Context()); err != nil || got != expected {
			t.Errorf("%s: %q, %v; want %q", when, got, err, expected)
		}
	}
	want("at first", "00000001")
	standby.CaughtUp(t)
	must(primary.Kill())
	standby.Promote(t)
	want("after the promotion", "00000002")
	must(standby.Restart(t.Context()))
	want("after a restart", "00000002")
}
