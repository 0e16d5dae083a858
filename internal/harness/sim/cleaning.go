package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// The values of cleanup.policy.
const (
	policyCompact = "compact"
	policyBoth    = "compact,delete"
	policyDelete  = "delete"
)

// cleanLoad is what a run with compacted topics does. The zero value is a run without them.
type cleanLoad struct {
	// keys is how many are in use at a time. One is retired in each keyPeriod, so that many end with a tombstone.
	keys       int
	fixedKeys  bool // none is retired
	tombstones int  // a percentage

	deleteRetention, minLag, maxLag time.Duration
	dirtyRatio                      float64

	keyBytes      int64 // of the cleaner's table
	replayers     int
	trims         int // DeleteRecords at an old offset, which is often in a gap
	policyChanges int
	// dropAfter destroys the catalog soon after the upload of so many objects with gaps.
	dropAfter int
	// slowUploads is the percentage of an auditor's uploads that fail, and arrive just before a rebuild.
	slowUploads int
	// beforeSalvage cleans when the faults end, so that salvage and retries meet gaps.
	beforeSalvage bool
}

const keyPeriod = 12 * time.Second

func (c *Config) cleans() bool { return c.clean.keys > 0 }

// WithCleaning returns a run with topics in which records have keys, and topic "a" starts as compacted.
func (c Config) WithCleaning() Config {
	rng := rand.New(rand.NewPCG(c.Seed, 50))
	seconds := func(among ...time.Duration) time.Duration { return among[rng.IntN(len(among))] * time.Second }
	c.clean = cleanLoad{
		keys: 1 + rng.IntN(5), tombstones: 20 + rng.IntN(30), policyChanges: max(rng.IntN(5)-2, 0), beforeSalvage: rng.IntN(2) == 0,
		deleteRetention: seconds(0, 0, 10, 60), minLag: seconds(0, 0, 0, 10), maxLag: seconds(10, 30), dirtyRatio: float64(rng.IntN(3)) / 2,
		replayers: 3, trims: max(rng.IntN(8)-3, 0), keyBytes: []int64{100, 4 << 10}[rng.IntN(2)],
	}
	switch n := rng.IntN(4); {
	case c.Rollback || c.Drop:
	case n == 0:
		c.clean.dropAfter = 1 + rng.IntN(8)
	case n == 1:
		c.clean.slowUploads, c.load.dropsLast = 25, true
	}
	if rng.IntN(3) > 0 { // records must last for several rounds of cleaning
		c.load.topicDeletes, c.load.recordDeletes, c.load.removals = c.load.topicDeletes/3, c.load.recordDeletes/2, c.load.removals/2
	}
	c.Auditors, c.auditPause, c.Losses = 1+rng.IntN(3)/2, 0, rng.IntN(6)/5
	if !c.gracesUnset { // a tombstone stays for both
		c.ReadGrace, c.OrphanGrace = 5*time.Second, 15*time.Second
	}
	c.Span, c.Steps, c.Pace, c.load.members = max(c.Span, 210*time.Second), max(c.Steps, 8000), 3*c.Pace, 1
	return c
}

// configs returns those of a topic with a policy, or nil in a run without cleaning.
func (l *cleanLoad) configs(policy string) map[string]string {
	if l.keys == 0 {
		return nil
	}
	ms := func(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }
	return map[string]string{
		topic.PolicyConfig: policy, topic.DirtyRatioConfig: fmt.Sprint(l.dirtyRatio),
		topic.DeleteRetentionConfig: ms(l.deleteRetention), topic.MinLagConfig: ms(l.minLag), topic.MaxLagConfig: ms(l.maxLag),
	}
}

func drawPolicy(rng *rand.Rand) string {
	return []string{policyCompact, policyCompact, policyBoth, policyDelete}[rng.IntN(4)]
}

// policyOf returns the policy with which a life of a topic begins.
func (p *process) policyOf(name string, life int) string {
	switch {
	case life > 0:
		return drawPolicy(p.rand("policy "+name, life))
	case name == topicNames[0] && p.sim.cfg.clean.trims > 0:
		return policyBoth
	case name == topicNames[0]:
		return policyCompact
	}
	return policyDelete
}

// addKey gives a record a key, and may make it a tombstone, which has its payload in a header.
func (s *Sim) addKey(rng *rand.Rand, r *record, sent *topic.Record) {
	retired := int(time.Since(s.trace.began) / keyPeriod)
	if s.cfg.clean.fixedKeys {
		retired = 0
	}
	r.key = fmt.Sprint("key ", retired+rng.IntN(s.cfg.clean.keys))
	if sent.Key = []byte(r.key); s.cfg.Hooks.Key != nil {
		sent.Key = s.cfg.Hooks.Key(sent.Key)
	}
	if r.tombstone = rng.IntN(100) < s.cfg.clean.tombstones; r.tombstone {
		sent.Value, sent.Headers = nil, []topic.Header{{Key: "payload", Value: sent.Value}}
	}
}

// payloadIn returns the text that identifies a value or tombstone.
func payloadIn(r *topic.Record) string {
	if r.Value == nil && len(r.Headers) > 0 {
		return string(r.Headers[0].Value)
	}
	return string(r.Value)
}

func (s *Sim) startCleaning() {
	for range s.cfg.clean.replayers {
		c := s.newTopicClient()
		c.repeat(30*time.Second, func() {
			part, pause := partitions[c.rng.IntN(len(partitions))], c.upTo(max(s.cfg.clean.deleteRetention, 4*time.Second))
			_ = c.replay(part, 150+c.rng.IntN(500), pause) // the next turn starts again
		})
	}
	for range s.cfg.clean.policyChanges {
		s.in(s.between(5*time.Second, s.cfg.Span), s.changePolicy)
	}
	for range s.cfg.clean.trims {
		s.in(s.between(30*time.Second, s.cfg.Span*2/3), func() {
			part := partitions[s.rng.IntN(2)]
			s.administer("delete records", streamOf(part), false, deleteAllBut(part, 5+s.rng.Int64N(30)))
		})
	}
}

func (s *Sim) changePolicy() {
	name, policy := topicNames[s.rng.IntN(len(topicNames))], drawPolicy(s.rng)
	s.administer("set cleanup.policy", name, true, func(ctx context.Context, t *topicServer) error {
		return t.topics().AlterTopic(ctx, name, map[string]*string{topic.PolicyConfig: &policy}, false)
	})
}

// cleanedUploaded follows the upload of an object with gaps. Sim.applying is held.
func (s *Sim) cleanedUploaded() {
	if s.cleanedUploads++; s.cleanedUploads == s.cfg.clean.dropAfter {
		s.recovery.dropStep = s.stepCount() + s.rng.IntN(1<<s.rng.IntN(9))
	}
}

// isSlowUpload draws whether a call will put back an old copy of rows, long after they were cleaned.
func (s *Sim) isSlowUpload(c *call) bool {
	if s.cfg.clean.slowUploads == 0 || !c.p.audits || c.op != objstore.OpPut {
		return false
	}
	key, err := segment.ParseKey(c.object)
	return err == nil && (key.Kind == segment.KeyPack || key.Kind == segment.KeyStream) && s.rng.IntN(100) < s.cfg.clean.slowUploads
}

func (s *Sim) deliverSlow() error {
	if len(s.slow) == 0 {
		return nil
	}
	err := s.cleanFully()
	for _, c := range s.slow {
		s.took(c, fate{kind: FaultLateApplied})
		s.perform(c, fate{kind: FaultLateApplied})
	}
	s.cover.hitLocked(s, "slow uploads before a rebuild")
	return err
}

func (s *Sim) cleanBeforeSalvage() error {
	if !s.cfg.clean.beforeSalvage {
		return nil
	}
	return s.cleanFully()
}

// cleanFully runs an auditor for long enough to drop tombstones.
func (s *Sim) cleanFully() error {
	p, err := s.endProcess(nil)
	if err != nil {
		return err
	}
	defer p.end()
	a, err := p.newAuditor(false)
	if err != nil {
		return err
	}
	for range 5 {
		time.Sleep(time.Minute)
		_, _ = a.Once(p.ctx, auditor.OnceOptions{}) // losses are not accepted yet, and runDry reports what persists
	}
	s.summed(a.Summary())
	return nil
}
