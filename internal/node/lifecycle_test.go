package node

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/strandline/strandline/internal/bucket/doctor"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/objstore"
)

type withSettings struct {
	objstore.Driver
	settings objstore.Settings
}

func (w withSettings) Settings(context.Context) (objstore.Settings, error) { return w.settings, nil }

func TestUnsafeBucketIsRefusedOnlyAtCreation(t *testing.T) {
	rule := func(e objstore.Expiration) objstore.Settings {
		return objstore.Settings{Expiry: []objstore.Expiration{e}}
	}
	unread := func(kind error) objstore.Settings {
		return objstore.Settings{Unknown: map[string]error{"Expiry": kind}}
	}
	for name, c := range map[string]struct {
		settings objstore.Settings
		want     error
	}{
		"all keys":      {rule(objstore.Expiration{}), ErrUnfit},
		"a defect":      {objstore.Settings{Defect: "it loses objects"}, ErrUnfit},
		"one family":    {rule(objstore.Expiration{Prefix: "obj/0"}), ErrUnfit},
		"other keys":    {rule(objstore.Expiration{Prefix: "exports/"}), nil},
		"relay objects": {rule(objstore.Expiration{Prefix: "relay/"}), nil},
		"an extension":  {rule(objstore.Expiration{Suffix: ".csv"}), nil},
		"a tag":         {rule(objstore.Expiration{NeedsMark: true}), nil},
		"an outage":     {unread(objstore.ErrUnavailable), errUnverified},
		"denied":        {unread(objstore.ErrDenied), nil},
		"unsupported":   {unread(objstore.ErrUnsupported), nil},
	} {
		store, err := objstore.New(withSettings{memstore.New(memstore.Options{}), c.settings}, objstore.Config{})
		if err != nil {
			t.Fatal(err)
		}
		check := BucketCheck(doctor.Options{AcceptVersioned: true}, slog.New(slog.DiscardHandler))
		classes := objstore.Classes{"standard": {store}}
		if err := check(t.Context(), classes, BucketUse{First: true}); !errors.Is(err, c.want) {
			t.Errorf("%s, at creation: %v, want %v", name, err, c.want)
		}
		if err := check(t.Context(), classes, BucketUse{}); err != nil {
			t.Errorf("%s, at a later start: %v", name, err)
		}
	}
}
