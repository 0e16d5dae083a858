package acklevel_test

import (
	"testing"

	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/acklevel"
)

// Each case is a deployment as release 0.6.0 leaves it, which records a choice only as an event.
func TestExistingDeployments(t *testing.T) {
	type event struct{ kind, subject string }
	enabled, disabled := event{mirror.EventKind, "enabled"}, event{mirror.EventKind, mirror.EventDisabled}
	for name, c := range map[string]struct {
		events    []event
		minimum   acklevel.Level
		writerAck acklevel.Level
		// wantAck is the new writer's default, and want the settings after strandline upgrade.
		wantAck acklevel.Level
		want    acklevel.Settings
	}{
		"never chose":          {wantAck: acklevel.Mirrored, want: acklevel.Settings{Mirror: true, Minimum: acklevel.Mirrored}},
		"mirror disable":       {events: []event{enabled, disabled}, wantAck: acklevel.Local, want: acklevel.Settings{Minimum: acklevel.Local}},
		"rebuilt while on":     {events: []event{enabled, disabled, enabled}, wantAck: acklevel.Mirrored, want: acklevel.Settings{Mirror: true, Minimum: acklevel.Mirrored}},
		"min-ack local":        {events: []event{{"min-ack", "local"}}, wantAck: acklevel.Mirrored, want: acklevel.Settings{Mirror: true, Minimum: acklevel.Local}},
		"min-ack shared":       {minimum: acklevel.Shared, wantAck: acklevel.Shared, want: acklevel.Settings{Minimum: acklevel.Shared}},
		"writer --ack local":   {writerAck: acklevel.Local, wantAck: acklevel.Shared, want: acklevel.Settings{Minimum: acklevel.Local}},
		"writer --ack shared":  {writerAck: acklevel.Shared, wantAck: acklevel.Shared, want: acklevel.Settings{Mirror: true, Minimum: acklevel.Mirrored}},
		"disable with minimum": {events: []event{disabled}, minimum: acklevel.Mirrored, wantAck: acklevel.Local, want: acklevel.Settings{Minimum: acklevel.Mirrored}},
	} {
		t.Run(name, func(t *testing.T) {
			sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
				ctx, n := t.Context(), x.Node(nil)
				n.Layout = acklevel.Database
				for _, e := range c.events {
					x.Must(x.Cat.Audit(ctx, e.kind, e.subject, ""))
				}
				if c.minimum != "" {
					x.Must(acklevel.StoreMinimum(ctx, x.Cat, c.minimum))
				}
				d := n.AckDefault()
				before := sitetest.Must(d.Plan(ctx))(t).From

				ack := sitetest.Must(d.StartWriter(ctx, acklevel.Writer{Ack: c.writerAck}))(t)
				plan := sitetest.Must(d.Plan(ctx))(t)
				if plan.From.Mirror {
					ack = acklevel.Mirrored
				}
				if ack != c.wantAck || plan.From.Minimum != before.Minimum {
					t.Errorf("a new writer has the default %s and leaves %+v, want %s and the minimum %s", ack, plan.From, c.wantAck, before.Minimum)
				}

				x.Must(d.Apply(ctx, plan))
				if after := sitetest.Must(d.Plan(ctx))(t); after.From != c.want || after.Needed() {
					t.Errorf("the upgrade leaves %+v, want %+v", after, c.want)
				}
			})
		})
	}
}

// No auditor runs here, so only the writer can have journaled its choice.
func TestAWritersChoiceSurvivesARebuild(t *testing.T) {
	for name, writer := range map[string]acklevel.Writer{
		"--ack local": {Ack: acklevel.Local},
		"--leave-off": {LeaveOff: acklevel.Choices{NoMirror: true, Minimum: true}},
	} {
		t.Run(name, func(t *testing.T) {
			sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
				ctx, n := t.Context(), x.Node(nil)
				n.Layout = acklevel.Database
				sitetest.Must(n.AckDefault().StartWriter(ctx, writer))(t)
				x.Rebuild(true)
				got := sitetest.Must(x.Node(nil).AckDefault().Plan(ctx))(t).From
				if want := (acklevel.Settings{Minimum: acklevel.Local}); got != want {
					t.Errorf("the rebuild leaves %+v, want %+v", got, want)
				}
			})
		})
	}
}

func TestAWriterDoesNotEndADrain(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		ctx, n := t.Context(), x.Node(nil)
		n.Layout = acklevel.Database
		table := x.Cat.Mirror()
		x.Must(table.Enable(ctx))
		x.Must(table.Drain(ctx))
		sitetest.Must(n.AckDefault().StartWriter(ctx, acklevel.Writer{}))(t)
		if !sitetest.Must(table.Status(ctx))(t).Draining {
			t.Error("the mirror no longer drains")
		}
	})
}

func TestAWriterThatCannotEnableMirroringWaitsForTheBucket(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		n := x.Node(nil)
		n.Layout = acklevel.Database
		x.PutsFail.Store(true)
		if ack, err := n.AckDefault().StartWriter(t.Context(), acklevel.Writer{}); ack != acklevel.Shared || err == nil {
			t.Errorf("got %s and the error %v", ack, err)
		}
	})
}
