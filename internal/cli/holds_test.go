//go:build unix

package cli

import (
	"context"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/segment"
)

// The stamp is removed between the checks at startup and the auditor's first pass, because a
// running auditor would take a minute to notice.
func TestAuditorIsReadyAndNamesItsHolds(t *testing.T) {
	t.Parallel()
	backend := backendFlags{dir: t.TempDir()}
	startUp(t, backend.dir, "--shards", "1").end(t)
	tr, err := backend.open(t.Context(), &app{}, node.ModeWrite)
	stopOnError(t, err)
	defer func() { stopOnError(t, tr.Close()) }()
	listen, log := &listenFlags{}, slog.New(slog.DiscardHandler)
	listen.register(pflag.NewFlagSet("auditor", pflag.ContinueOnError), "127.0.0.1:0")
	stopOnError(t, listen.telemetry.start(t.Context(), "auditor", tr, log))
	aud, err := tr.NewAuditor(node.AuditorConfig{})
	stopOnError(t, err)
	stopOnError(t, os.Remove(objectFile(backend.dir, segment.StampKey())))

	out := &signalling{make(chan string, 1)}
	commands := &serverCommands{&app{streams: streams{out: out, err: &lockedBuffer{}}}}
	s := &auditService{serverCommands: commands, flags: listen, tier: tr, aud: aud, log: log}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.run(ctx) }()
	defer func() {
		stop()
		stopOnError(t, <-done)
	}()
	url := strings.Fields(<-out.wrote)[2]
	wantReady(t, url, http.StatusOK, `"holds":["`+auditor.HoldNotOurs+`"]`)
	cli(t, "", "ready", "--server", url).want(t, exitOK, "but deletes are held", auditor.HoldNotOurs)
}
