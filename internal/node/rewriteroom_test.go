package node

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
)

// TestRewriteRoom: while less than the bound is free, nothing is written anew and whatever
// gives room goes on; gc, which gives back more than it takes, has half of the bound. It is
// told once, and it ends by itself.
func TestRewriteRoom(t *testing.T) {
	said := &bytes.Buffer{}
	var free int64
	var failed error
	r := &RewriteRoom{dir: "/disk", least: 1000, free: func(string) (int64, error) { return free, failed }, log: slog.New(slog.NewTextHandler(said, nil))}
	ran := func() (duties []string) {
		around := r.around(nil)
		for _, duty := range auditor.DutyNames() {
			worked, err := around(t.Context(), duty, func(context.Context) (int, error) {
				duties = append(duties, duty)
				return 7, nil
			})
			if err != nil || worked != 0 && worked != 7 {
				t.Errorf("%s: %d, %v", duty, worked, err)
			}
		}
		return duties
	}
	held := func(free int64, want ...string) {
		t.Helper()
		all := strings.Join(ran(), " ") + " "
		for _, duty := range auditor.DutyNames() {
			isHeld := !strings.Contains(all, duty+" ")
			if wanted := strings.Contains(" "+strings.Join(want, " ")+" ", " "+duty+" "); isHeld != wanted {
				t.Errorf("%d free: %s held: %v", free, duty, isHeld)
			}
		}
		if (r.Held() != "") != (len(want) > 0) {
			t.Errorf("%d free: %q", free, r.Held())
		}
	}
	for _, c := range []struct {
		free int64
		want []string
	}{
		{1000, nil},
		{999, []string{"settle", "pack-merge", "tail-fill"}},
		{499, []string{"settle", "pack-merge", "tail-fill", "clean", "gc"}},
		{1000, nil},
	} {
		free = c.free
		held(c.free, c.want...)
	}
	if log := said.String(); strings.Count(log, "compaction paused") != 1 || strings.Count(log, "compaction resumed") != 1 {
		t.Errorf("said: %s", log)
	}
	free, failed = 0, errors.New("statfs")
	held(0)
	if (*RewriteRoom)(nil).Held() != "" {
		t.Error("no room, and it holds")
	}
}

// TestRewriteRoomOf: a disk is looked at if the bucket shares it with --dir, and a bound is set.
func TestRewriteRoomOf(t *testing.T) {
	for _, c := range []struct {
		store string
		least int64
		want  bool
	}{{"file://" + t.TempDir(), 1, true}, {"file://" + t.TempDir(), -1, false}, {"file:///proc", 1, false}} {
		tr := &Node{Dir: t.TempDir(), Classes: storeNamed(t, c.store)}
		if got := RewriteRoomOf(tr, &localtier.Config{MinFreeDisk: c.least}, slog.New(slog.DiscardHandler)); (got != nil) != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

// diskNamed is a store that says where it is.
type diskNamed struct {
	*memstore.Driver
	name string
}

func (d diskNamed) Name() string { return d.name }

func storeNamed(t *testing.T, name string) objstore.Classes {
	t.Helper()
	store, err := objstore.New(diskNamed{memstore.New(memstore.Options{}), name}, objstore.Config{})
	if err != nil {
		t.Fatal(err)
	}
	return objstore.Classes{"standard": {store}}
}
