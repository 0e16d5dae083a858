package catalog

import (
	"context"
	"time"
)

// Server has what only a database server has. Only the methods with a context make a request.
type Server interface {
	// Remote reports whether calls cross a network. Latency and Delay are zero otherwise.
	Remote() bool
	// Separate reports whether the catalog can be unreachable while its process runs. Writers then acknowledge
	// uploads that the catalog does not have yet, so a read must check the bucket for them.
	Separate() bool
	// Latency is the recent time of a round trip, or zero if it is unknown.
	Latency() time.Duration
	// Delay is how long responses take, or zero if they are fast. It extends time limits.
	Delay() time.Duration
	// Incarnations rises whenever a connection reaches a database that may have been replaced.
	Incarnations() int64
	// Timeline changes with a promotion or a restore, but not with a restart. It is empty if unknown.
	Timeline(ctx context.Context) (string, error)
	// IsStandby reports whether the server replays another's commits.
	IsStandby(ctx context.Context) (bool, error)
	// StandbyStatus describes the standbys of a primary.
	StandbyStatus(ctx context.Context) (StandbyStatus, error)
	// HasSequence reports whether state versions come from a sequence, which logical replication
	// does not copy. Otherwise their counter is a row, which is copied with the rest.
	HasSequence() bool
	// RaiseStateVersion moves that sequence above floor.
	RaiseStateVersion(ctx context.Context, floor int64) error
}

// NoServer is the Server of a catalog that runs inside the process.
type NoServer struct{}

func (NoServer) Remote() bool                                         { return false }
func (NoServer) Separate() bool                                       { return false }
func (NoServer) Latency() time.Duration                               { return 0 }
func (NoServer) Delay() time.Duration                                 { return 0 }
func (NoServer) Incarnations() int64                                  { return 0 }
func (NoServer) Timeline(context.Context) (string, error)             { return "", nil }
func (NoServer) IsStandby(context.Context) (bool, error)              { return false, nil }
func (NoServer) StandbyStatus(context.Context) (StandbyStatus, error) { return StandbyStatus{}, nil }
func (NoServer) HasSequence() bool                                    { return false }
func (NoServer) RaiseStateVersion(context.Context, int64) error       { return nil }

// StandbyStatus describes the primary's synchronous replication.
type StandbyStatus struct {
	// Known is false unless the catalog is a PostgreSQL primary. The other fields are then zero.
	Known bool
	// Names is the setting synchronous_standby_names.
	Names string
	// NoneConnected means that Names is set, and that no connected standby matches it.
	NoneConnected bool
	// Waiting counts the commits that have waited for a standby for over two seconds, and Longest is
	// the longest such wait. A role without pg_read_all_stats sees only its own commits.
	Waiting int
	Longest time.Duration
}

// Synchronous reports whether PostgreSQL waits for a standby before it acknowledges a commit.
// Services that replicate the disk instead report false.
func (s StandbyStatus) Synchronous() bool { return s.Names != "" }

// Missing reports whether commits are stalled because no standby confirms them.
func (s StandbyStatus) Missing() bool { return s.NoneConnected || s.Waiting > 0 }
