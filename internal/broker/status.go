package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/standby"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/segment"
)

// Inspector describes what the catalog and the bucket hold.
type Inspector interface {
	Status(ctx context.Context, q StatusQuery) (*health.Status, error)
	Explain(ctx context.Context, q Question) (*check.Explanation, error)
}

type nodeInspector struct {
	*node.Node
	alarms *health.AlarmLog
	topics *health.TopicSummary
}

func (n nodeInspector) Status(ctx context.Context, q StatusQuery) (*health.Status, error) {
	ctx = standby.Unconfirmed(ctx)
	reading, cancel := q.until(ctx, readDeadline(ctx))
	defer cancel()
	if q.inOutage != nil && (q.Partial || q.inOutage()) { // a complete status waits for a database that is only slow
		var stop func()
		reading, stop = health.UntilOutage(reading, n.Node, q.inOutage)
		defer stop()
	}
	var probe sync.WaitGroup
	var bucketTook time.Duration
	if q.Probe {
		probe.Go(func() { bucketTook = health.ProbeBucket(reading, n.Node) })
	}
	st, err := n.read(reading)
	probe.Wait()
	if err != nil {
		return nil, err
	}
	st.BucketProbe = bucketTook
	if q.Writers && st.Incomplete == nil {
		err = st.ReadQuarantine(ctx, n.Dir)
	}
	if err != nil || !q.Objects || st.Incomplete != nil {
		return st, err
	}
	if q.Partial {
		return st, st.CountObjects(ctx, n.Node)
	}
	st.Objects, err = check.Census(ctx, n.Classes)
	return st, err
}

// readDeadline leaves part of a caller's own time limit for the queries of the writers.
func readDeadline(ctx context.Context) time.Time {
	limit := health.ReadTime
	if end, ok := ctx.Deadline(); ok {
		left := time.Until(end)
		limit = min(limit, left-min(health.QueryTime, left/3))
	}
	return time.Now().Add(limit)
}

func (n nodeInspector) read(ctx context.Context) (*health.Status, error) {
	st, err := health.Read(ctx, n.Node, n.alarms)
	if err != nil || st.Incomplete != nil {
		return st, err
	}
	if st.Kafka, err = n.topics.Read(ctx, n.Catalog); err != nil {
		return st, st.Interrupt(ctx, n.Node, err)
	}
	announced, err := topic.ReadAnnouncements(ctx, n.Catalog)
	if err != nil {
		return st, st.Interrupt(ctx, n.Node, err)
	}
	addListeners(st, announced)
	return st, nil
}

// WriterProbe queries another writer. Each method times out within a few seconds.
type WriterProbe interface {
	// Shards fails with a health.TokenError if the writer refuses the caller.
	Shards(ctx context.Context, address string, c Caller) ([]health.Shard, error)
	// Ready finds problems that a shard's state does not show, such as a full disk.
	Ready(ctx context.Context, address string) error
	// Liveness sends no token, because the address may no longer be a writer's.
	Liveness(ctx context.Context, address string) (health.Liveness, error)
	// Entry returns the zero value for a writer that is too old to have a Kafka entry.
	Entry(ctx context.Context, address string, c Caller) (health.KafkaEntry, error)
	// Limited returns the writer's Session.LimitedCallers.
	Limited(ctx context.Context, address string, c Caller) ([]access.LimitedCaller, error)
}

// StatusQuery selects the costly parts of a status.
type StatusQuery struct {
	// Objects lists the buckets to count their objects.
	Objects bool
	// Writers queries the other writers, if there is an Options.Writers, and reads this disk's quarantine.
	Writers bool
	// Probe times a request to the bucket, which an idle process has no other measurement of.
	Probe bool
	// Partial limits the time, and accepts an incomplete status. Otherwise a status is complete or fails.
	Partial bool

	inOutage func() bool // nil in a command, which has no earlier calls to judge the database by
}

func (q StatusQuery) until(ctx context.Context, deadline time.Time) (context.Context, context.CancelFunc) {
	if !q.Partial {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, deadline)
}

// Inspects reports whether the broker serves Status and Explain.
func (b *Broker) Inspects() bool { return b.inspector != nil }

// Status returns the state of the deployment and its health verdict.
func (s *Session) Status(ctx context.Context, q StatusQuery) (*health.Report, error) {
	own, err := s.OwnShards()
	if err != nil {
		return nil, err
	}
	if s.role != RoleCommand {
		q.inOutage = func() bool { return s.Outage(nil) != nil }
	}
	st, err := s.inspector.Status(ctx, q)
	if err != nil {
		return nil, err
	}
	st.Shards = own
	ctx, cancel := q.until(ctx, time.Now().Add(health.QueryTime))
	defer cancel()
	measured := s.Dependencies()
	if address := s.opts.Process.Address; address != nil {
		measured.Address = address()
	}
	var checks sync.WaitGroup
	var notReady error
	var alive map[string]health.Liveness
	checks.Go(func() { notReady = s.Ready(ctx) })
	if q.Writers && s.opts.Writers != nil {
		addresses := st.WriterAddresses()
		checks.Go(func() { alive = checkLiveness(ctx, s.opts.Writers, addresses) })
		s.queryWriters(ctx, st)
	}
	err = s.addEntries(ctx, st, q)
	checks.Wait()
	if err != nil {
		return nil, err
	}
	st.AddLiveness(measured, alive)
	if s.opts.Process.Outage != nil && q.inOutage != nil && q.Partial { // only then is the wait limited
		st.AwaitOutage(ctx, q.inOutage)
	}
	st.Outage = s.Outage(notReady)
	s.addLimited(ctx, st, measured.Address)
	report, err := s.opts.Process.Report(standby.Unconfirmed(ctx), st, notReady)
	if err == nil && report.Incomplete != nil && !q.Partial {
		return nil, fmt.Errorf("%w: %s", catalog.ErrUnavailable, report.Problems[0].What)
	}
	return report, err
}

// OwnShards returns the state of this process's shards. It makes no request.
func (s *Session) OwnShards() ([]health.Shard, error) {
	if err := s.Authorize(access.View); err != nil || s.opts.Process.Shards == nil {
		return []health.Shard{}, err
	}
	return health.ShardsOf(s.opts.Process.Shards()), nil
}

// maxWriterQueries bounds the queries of one status that are in flight.
const maxWriterQueries = 32

// queryWriters adds the responses of the other writers with a lease. One that fails becomes a problem.
func (s *Session) queryWriters(ctx context.Context, st *health.Status) {
	others := map[string]bool{}
	for i := range st.Chains {
		c := &st.Chains[i]
		own := func(x health.Shard) bool { return x.Epoch == c.Epoch && x.Shard == c.Shard && x.Term >= c.Term }
		if c.Address != "" && !c.Closed && st.MayBeOwned(c) && !slices.ContainsFunc(st.Shards, own) {
			others[c.Address] = true
		}
	}
	st.NotReady = map[string]string{}
	var mu sync.Mutex // guards st
	var g errgroup.Group
	g.SetLimit(maxWriterQueries)
	for address := range others {
		g.Go(func() error {
			var notReady error
			shards, err := s.opts.Writers.Shards(ctx, address, s.caller)
			if err == nil && misdirected(st, address, shards) {
				shards, err = nil, errors.New("a writer of other shards responds at that --advertise address")
			}
			if err == nil {
				notReady = s.opts.Writers.Ready(ctx, address)
			}
			mu.Lock()
			defer mu.Unlock()
			if st.Shards = append(st.Shards, shards...); err != nil {
				st.AddSilent(address, err)
			} else if notReady != nil {
				st.NotReady[address] = notReady.Error()
			}
			return nil
		})
	}
	_ = g.Wait() // failures are in st
	slices.SortFunc(st.Shards, func(x, y health.Shard) int {
		return cmp.Or(cmp.Compare(x.Shard, y.Shard), cmp.Compare(x.Epoch, y.Epoch))
	})
}

// misdirected reports whether a static writer's address leads to another writer of the same epoch.
// Automatic writers check each other's addresses, and their shards may move during a status.
func misdirected(st *health.Status, address string, got []health.Shard) bool {
	if len(got) == 0 || len(st.Members) > 0 {
		return false
	}
	var expected bool
	for i := range st.Chains {
		c := &st.Chains[i]
		if c.Address != address || c.Closed || c.Epoch != got[0].Epoch || !st.Time.Before(c.LeaseEnd) {
			continue
		}
		if slices.ContainsFunc(got, func(x health.Shard) bool { return x.Shard == c.Shard }) {
			return false
		}
		expected = true
	}
	return expected
}

// addListeners finds the writers that have no listener although another has one, and the broker IDs of
// the others. A writer that has announced any shard is about to announce the others.
func addListeners(st *health.Status, a topic.Announcements) {
	shards, listening := map[string][]segment.Shard{}, map[string]bool{}
	st.KafkaBrokers = map[int32][]string{}
	for i := range st.Chains {
		c := &st.Chains[i]
		if c.Closed || !st.Time.Before(c.LeaseEnd) {
			continue
		}
		shards[c.Address] = append(shards[c.Address], c.Shard)
		if at, ok := a.Listener(segment.Chain{Epoch: c.Epoch, Shard: c.Shard}, c.Term); ok && !listening[c.Address] {
			listening[c.Address], st.KafkaBrokers[at.ID] = true, append(st.KafkaBrokers[at.ID], c.Address)
			if st.Kafka != nil {
				st.Kafka.AddListener(at)
			}
		}
	}
	maps.DeleteFunc(shards, func(address string, _ []segment.Shard) bool { return len(listening) == 0 || listening[address] })
	st.WithoutKafka = shards
}
