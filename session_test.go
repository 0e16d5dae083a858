package strandline

import "testing"

func TestOnlyChangesShareASession(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	db, err := Open(ctx, Options{Dir: t.TempDir(), Shards: 1})
	if err != nil {
		t.Fatal(err)
	}
	shared := db.sessionFor(ctx, operation{changes: true})
	if db.sessionFor(ctx, operation{changes: true}) != shared {
		t.Error("a second change allocated a session")
	}
	if db.sessionFor(ctx, operation{}) == shared {
		t.Error("a read, which keeps state in its session, got the shared one")
	}
	if err := db.Close(); err != nil {
		t.Error(err)
	}
}
