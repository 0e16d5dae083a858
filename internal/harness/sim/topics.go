package sim

import (
	"context"
	"encoding/base32"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/server/stack"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
)

// servicePoll replaces the services' shorter polls, which would take most of a run's steps.
const servicePoll = 1700*time.Millisecond + 13

// partitions are those of all topics. Each topic keeps its count when it is created again.
var partitions = []topics.Partition{{Topic: "a"}, {Topic: "a", Index: 1}, {Topic: "b"}}

var topicNames = []string{"a", "b"}

func streamOf(p topics.Partition) string { return topic.DefaultPrefix.Stream(p.Topic, p.Index) }

func partitionsOf(name string) []topics.Partition {
	return slices.DeleteFunc(slices.Clone(partitions), func(p topics.Partition) bool { return p.Topic != name })
}

// topicLoad is what a run with topics does besides producing and consuming.
type topicLoad struct {
	// These are numbers of events.
	ownerCrashes, topicDeletes, recordDeletes, expiries, removals, purgedJobs, earlyPurges int

	members      int
	newProtocol  int            // the percentage of them that use the consumer protocol
	minAck       acklevel.Level // that the operator sets; empty for none
	outage       time.Duration  // of the bucket before an owner's crash, at most
	unrelated    int            // the percentage of deletes that do not follow such a crash
	lostAcks     int            // the percentage of responses that producers miss, besides the network's faults
	hastyDeletes int            // the percentage of requests with acks=1 that DeleteRecords follows at once
	// dropsLast destroys the catalog when the faults end.
	dropsLast bool
	// diesWithCatalog kills a writer and the auditor when the catalog is rolled back.
	diesWithCatalog bool
}

// WithTopics returns the run with writers that serve topics and a group, and with their clients.
// In a third of the seeds the writers are automatic.
func (c Config) WithTopics() Config {
	rng := rand.New(rand.NewPCG(c.Seed, 2))
	c.topics, c.auto = true, rng.IntN(3) == 0
	c.load = topicLoad{
		ownerCrashes: 1 + rng.IntN(2), topicDeletes: rng.IntN(4), recordDeletes: rng.IntN(5), expiries: rng.IntN(2), removals: rng.IntN(5),
		outage: 8 * time.Second, unrelated: 50, hastyDeletes: 1, lostAcks: 30 * (rng.IntN(3) / 2),
		purgedJobs: rng.IntN(3), newProtocol: []int{0, 50, 50, 100}[rng.IntN(4)], members: 2 + rng.IntN(2), diesWithCatalog: rng.IntN(2) == 0,
	}
	if rng.IntN(5) == 0 {
		c.load.minAck = []acklevel.Level{acklevel.Mirrored, acklevel.Shared}[rng.IntN(2)]
	}
	if rng.IntN(4) == 0 {
		c = c.WithMirror()
	}
	c.Span, c.Steps, c.Events, c.Reshards, c.finishes = 150*time.Second, 3500, 8, rng.IntN(4)/3, 0
	c.Auditors, c.Readers, c.Followers, c.SegmentAge, c.extraStreams = 1, 0, 0, 8*time.Second, len(streamNames)
	c.auditPause = 8 * time.Second
	if c.forgets && c.Seed%8 == 0 { // a purge takes many rounds, and must end while the group still consumes
		c.load.earlyPurges, c.auditPause, c.Span, c.Steps = 3, 0, 2*c.Span, 3*c.Steps
	}
	c.Rates.Wait, c.Rates.Crash, c.Rates.CutStep = 12, c.Rates.Crash/3, c.Rates.CutStep/3
	c.Rates.AwayCatalogMax, c.Rates.AwayStoreMax = 20*time.Second, 20*time.Second
	return c
}

// foundTopics creates the topics before the faults begin.
func (p *process) foundTopics() error {
	st, err := p.commandStack()
	if err == nil {
		err = st.Topics.Enable(p.ctx, topics.Options{Advertise: p.name + ":9092"})
	}
	for i := 0; err == nil && i < len(topicNames); i++ {
		err = (&topicServer{p: p, stack: st}).createTopic(p.ctx, topicNames[i])
	}
	return err
}

// guarded adds the check for a stale catalog that every real process has. It takes several steps
// for each read, so only runs that can need it get it.
func (p *process) guarded(c catalog.Catalog) catalog.Catalog {
	cfg := &p.sim.cfg
	goesBack := cfg.Rollback || cfg.maintenance.losesStandby()
	if !cfg.topics || !goesBack || !strings.Contains("wor", p.name[:1]) {
		return c
	}
	guard := witness.NewGuard(c, p.classes, p.log())
	return guard.Share(guard.Catalog())
}

func (p *process) newStack(role broker.Role, stopping <-chan struct{}) (*stack.Stack, error) {
	reader, err := p.newReader(16)
	if err != nil {
		return nil, err
	}
	o := broker.Options{Logger: p.log(), Hold: brokerHold, FollowPoll: followPoll, MinPoll: servicePoll, Stopping: stopping}
	o.NewID = func() string {
		id := p.newUUID("topic")
		return base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(id[:])
	}
	if cfg := &p.sim.cfg; cfg.transacts() {
		o.Tokens = prefixTokens{cfg.Hooks.UnlimitedIn}
	}
	if p.automatic() {
		o.AutoAddress = p.name
	}
	parts := broker.Parts{Catalog: p.catalog, Reader: reader, Classes: p.classes, Trimmer: p.catalog, Streams: streamops.New(p.catalog, p.classes, reader)}
	parts.WriterOptions = p.node().WriterOptions
	st := stack.New(parts.New(role, o))
	st.Users = nil // simulated clients have tokens
	return st, nil
}

// commandStack returns the services of a command, which changes the catalog itself.
func (p *process) commandStack() (*stack.Stack, error) {
	st, err := p.newStack(broker.RoleCommand, nil)
	if err == nil {
		err = st.Broker.Refresh(p.ctx)
	}
	return st, err
}

// topicServer is a process that serves topics and groups.
type topicServer struct {
	p     *process
	stack *stack.Stack
	ctx   context.Context // ends when it stops listening
	life  int             // of its disk
}

func (t *topicServer) session() *broker.Session { return t.stack.Broker.As(broker.Caller{}) }
func (t *topicServer) topics() *topics.Session  { return t.stack.Topics.For(t.session()) }
func (t *topicServer) groups() *groups.Session  { return t.stack.Groups.For(t.session()) }

// listenForTopics is listen for a run with topics.
func (p *process) listenForTopics(ctx context.Context) (serve func(*localtier.Writer, catalog.Topology), stop func(), _ error) {
	st, err := p.newStack(broker.RoleWriter, ctx.Done())
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithCancel(named(ctx, "services"))
	var started sync.Once
	var running sync.WaitGroup
	serve = func(w *localtier.Writer, t catalog.Topology) {
		p.sim.check.lossReported(p, w)
		st.Broker.Serve(p.sim.cfg.Hooks.writer(w), t)
		started.Do(func() { running.Go((&topicServer{p, st, ctx, p.machine.life}).run) })
	}
	return serve, func() { cancel(); running.Wait() }, nil
}

func (t *topicServer) run() {
	for s := t.p.sim; t.p.pause(t.ctx, t.p.jitter(100*time.Millisecond)); t.p.pause(t.ctx, time.Second) {
		if t.stack.Topics.Enable(t.ctx, topics.Options{Advertise: t.p.name + ":9092"}) == nil {
			s.mu.Lock()
			s.servers[t.p.name] = t
			s.mu.Unlock()
			_ = t.stack.Run(t.ctx) // it returns nil
		}
	}
}

// startTopics begins the clients, and draws the events that only runs with topics have.
func (s *Sim) startTopics() {
	load := &s.cfg.load
	for _, level := range []acks{acksNone, acksLeader, acksAll} {
		p := &producer{topicClient: s.newTopicClient(), acks: level, lostAcks: load.lostAcks, windows: map[topics.Partition]*window{}}
		s.producers = append(s.producers, p)
		p.repeat(level.pace(), p.turn)
	}
	for range load.members {
		m := &member{topicClient: s.newTopicClient(), owned: map[topics.Partition]*position{}}
		if share := s.cfg.txns.members; share > 0 && m.rng.IntN(100) < share {
			m.transactor = newTransactor(m.topicClient)
		}
		m.restart()
		m.repeat(4*time.Second, m.turn)
	}
	creator := s.newTopicClient()
	creator.repeat(12*time.Second, creator.createTopics)
	s.dropDue = s.dropDue || load.dropsLast
	s.drawTopicEvents()
	s.startErasingRecords()
}

// salvageDespiteLosses follows the error's advice if a partition's next offset is in a lost object.
func (s *Sim) salvageDespiteLosses() error {
	if s.cfg.strict {
		return s.checkNothingQuarantined() // nothing may depend on an operator
	}
	err := s.salvage()
	if s.cfg.topics && errors.Is(err, objstore.ErrNotFound) && s.check.excusedByLostObject() {
		if err = s.acceptLosses(); err == nil {
			err = s.salvage()
		}
	}
	return err
}

// withTopicServer runs a client of a writer that leads every partition.
func (s *Sim) withTopicServer(m *machine, do func(*topicClient) error) error {
	return s.withWriter(m, func(p *process, w *localtier.Writer) error {
		p.writer.Store(w)
		serve, stop, err := p.listenForTopics(p.ctx)
		if err != nil {
			return err
		}
		defer stop()
		serve(w, node.Newest(s.epochs()))
		time.Sleep(3 * servicePoll)
		return do(p.topicClient())
	})
}

// finishTopics follows the salvage. Imports end, producers retry what is unacknowledged, marked topics must
// disappear, and every consumer must reach the end of its partitions.
func (s *Sim) finishTopics() error {
	if !s.cfg.topics {
		return nil
	}
	return s.withTopicServer(s.machines["w1"], func(c *topicClient) error {
		s.check.deletionsFinished()
		if err := c.finishImports(); err != nil {
			return err
		}
		for _, producer := range s.producers {
			producer.topicClient, producer.lostAcks = c, 0
			for _, part := range partitions {
				producer.send(part)
			}
		}
		if err := c.p.writer.Load().Flush(c.p.ctx); err != nil {
			return err
		}
		return c.drain()
	})
}
