package isolation

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/limittest"
)

func TestTimeLimitOfFailingHeartbeats(t *testing.T) {
	limittest.Limit{Usual: 9 * time.Second, Trips: 16}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		m := NewMonitor(func(context.Context, string) bool { return true }, slog.New(slog.DiscardHandler))
		go func() { _ = m.Run(t.Context()) }()
		time.Sleep(checkEvery / 10)
		m.NoteSlack(c.Delays.ForCatalog(0))
		m.NoteContact(Contact{Peers: []string{"peer"}, NeedsCatalog: func() bool { return true }})
		time.Sleep(c.Takes)
		return m.Serving().Err() == nil
	})
}
