package exportsource

import (
	"testing"

	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func (s *site) wantUnpublished(want int, flush func(string) bool) {
	s.T.Helper()
	if got := sitetest.Must(s.source().AwaitUploads(s.T.Context(), flush))(s.T); len(got) != want {
		s.T.Errorf("the unpublished shards are %v, want %d", got, want)
	}
}

func TestOnlyShardsWithMissingRowsAreUnpublished(t *testing.T) {
	onSite(t, 1, func(s *site) {
		unreachable := func(string) bool { return false }
		s.writer.Stop()
		s.EnableMirror()
		s.start()
		write := func(ack localtier.Ack) {
			sitetest.Must(s.writer.Log.Append(s.T.Context(), "a", []segment.Row{{}}, ack))(s.T)
		}
		j := &job{}
		write(localtier.AckShared)
		s.wantUnpublished(0, unreachable)
		s.wantRows(j, 1)

		write(localtier.AckMirrored)
		s.wantRows(j, 0)
		s.wantUnpublished(0, unreachable)
		s.wantRows(j, 1)

		write(localtier.AckLocal)
		s.wantUnpublished(1, unreachable)
		s.wantUnpublished(0, func(string) bool { s.flush(); return true })
		s.wantRows(j, 1)

		write(localtier.AckMirrored)
		s.writer.Kill()
		s.wantUnpublished(1, unreachable)
	})
}
