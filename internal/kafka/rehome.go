package kafka

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var errRehome = errors.New("the client should reconnect, to reach the entry in its own zone")

// rehoming closes a connection so that its client returns to its own zone's entry. That only saves
// money, and any close can drop requests. So it is limited to clients that send them again: consumers
// and idempotent producers. Only the reader uses it.
type rehoming struct {
	due        func() bool // nil unless the connection is to a shard's port
	idempotent bool        // the client has sent an idempotent batch
	pinned     bool        // the client has sent something that it might not retry
}

// closesBefore notes a request, and reports whether to close the connection instead of reading it.
func (r *rehoming) closesBefore(key kmsg.Key) bool {
	switch key {
	case kmsg.Fetch, kmsg.Produce:
		retried := key == kmsg.Fetch || r.idempotent
		return retried && !r.pinned && r.due != nil && r.due()
	case kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.Metadata, kmsg.FindCoordinator,
		kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch, kmsg.GetTelemetrySubscriptions, kmsg.PushTelemetry,
		kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit, kmsg.EndTxn:
	// Consumers and idempotent producers send these on the same connection, and retry them.
	default:
		r.pinned = true
	}
	return false
}

func (r *rehoming) noteBatch(idempotent bool, acks int16) {
	if idempotent && acks != 0 {
		r.idempotent = true
	} else {
		r.pinned = true
	}
}

// logRehoming explains the disconnects that clients report minutes after their cause.
func (s *Server) logRehoming() {
	s.rehomeNotice.Do(func() {
		s.opts.Logger.Info("closing older Kafka connections once after a reshard or a writer's arrival, so that clients reconnect to their own zone's entry")
	})
}
