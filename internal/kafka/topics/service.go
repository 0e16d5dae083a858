package topics

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/memlimit"
)

// Service serves the topics of one process. It is safe for concurrent use. Its own methods check no
// rights; requests use a Session.
type Service struct {
	broker   *broker.Broker
	onDelete []func(ctx context.Context, ids map[string]string) error

	polledKeys []string // see OnPoll
	onPoll     func(map[string]catalog.StateRecord)

	pollDue, deletionsDue trigger

	listener atomic.Pointer[topicListener] // nil until Enable
	listed   atomic.Pointer[Directory]
	outage   instant // when Metadata last found the catalog unreachable
	leaders  atomic.Pointer[leaders]
	readers  readerPool
	detached detachedReads
	lone     loneLookups
	recheck  recheck

	announced     atomic.Pointer[topic.Announcements] // as of the last poll or lookup; see lastLeaders
	pollStalledAt atomic.Pointer[time.Time]           // see watchPoll
	closings      atomic.Uint64                       // counts closed partitions

	traffic trafficMeter
	sampled atomic.Pointer[sizeSample] // nil unless the last sample succeeded

	transactions  *openTransactions
	beginSearches *semaphore.Weighted

	recent         recentRows
	prefetches     *prefetches
	plans          *semaphore.Weighted // see planStreams
	prefetchChecks *semaphore.Weighted // see checkPrefetches
	liveChecks     liveChecks
	changes        atomic.Uint64 // counts closed partitions and new first offsets, for fetch sessions

	lookups, startRefreshes *semaphore.Weighted
	retrying                *semaphore.Weighted // see retryEdits
	claiming                *semaphore.Weighted // see claimPartitions
	running                 context.Context     // ends with Run
	stop                    context.CancelFunc

	mu         sync.Mutex
	partitions map[Partition]*partition // those that this writer serves
	inUse      int                      // how many of them requests have used
	deleting   map[string]bool          // the IDs of the topics that a goroutine is deleting
}

// New returns the topics of a broker. Package stack calls it.
func New(b *broker.Broker) *Service {
	s := &Service{broker: b, partitions: map[Partition]*partition{}, deleting: map[string]bool{}}
	s.lookups, s.startRefreshes = semaphore.NewWeighted(maxLookups), semaphore.NewWeighted(maxStartRefreshes)
	s.liveChecks.turn, s.plans = semaphore.NewWeighted(1), semaphore.NewWeighted(plansAtOnce)
	s.detached.slots = memlimit.NewSlots(maxDetached, access.Reads)
	s.prefetchChecks = semaphore.NewWeighted(1)
	s.prefetches = newPrefetches(min(b.Options().Reads.WithDefaults().TotalBytes/2, maxPrefetched))
	s.claiming, s.recheck.turn = semaphore.NewWeighted(1), semaphore.NewWeighted(1)
	s.pollDue, s.deletionsDue = newTrigger(), newTrigger()
	s.retrying = semaphore.NewWeighted(1)
	s.transactions, s.beginSearches = newOpenTransactions(), semaphore.NewWeighted(maxLookups)
	s.running, s.stop = context.WithCancel(context.Background())
	return s
}

// OnDelete adds a repeatable step to the journal batch that ends the deletion of some topics. It gets
// their IDs by name, and must spare later topics of those names. Call it before the service is used.
func (s *Service) OnDelete(step func(ctx context.Context, ids map[string]string) error) {
	s.onDelete = append(s.onDelete, step)
}

// OnPoll adds state records to the query with which Run polls the topics. observe gets those that
// exist, and must not block. Call it before Run.
func (s *Service) OnPoll(keys []string, observe func(map[string]catalog.StateRecord)) {
	s.polledKeys, s.onPoll = keys, observe
}

// PollSoon makes Run look for changed topics ahead of its schedule. It needs no rights, because it
// reveals and changes nothing, and causes at most one poll per minTriggerPause.
func (s *Service) PollSoon() { s.pollDue.fire() }

// Session is one request's view of the topics.
type Session struct {
	*Service
	caller *broker.Session

	directory    *Directory // see directoryOnce
	directoryErr error
	preloaded    map[string]Definition // see Preload
	endMissed    bool                  // see awaitEnd
	verified     *verification         // see ForProduce
	addressed    clientBroker          // see ProducingTo
}

// For returns a session with the caller and epoch of a broker session.
func (s *Service) For(caller *broker.Session) *Session { return &Session{Service: s, caller: caller} }
