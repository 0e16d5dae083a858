package sim

import (
	"context"
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/relayobject"
	"github.com/strandline/strandline/objstore"
)

// ruleRelay: a relay object is kept for its life, and is deleted afterwards.
const ruleRelay Rule = "relay"

// leaveRelayObjects stores what relaying writers leave behind. The simulator has no Kafka
// listener, so it writes to the bucket directly.
func (s *Sim) leaveRelayObjects() error {
	s.applying.Lock()
	defer s.applying.Unlock()
	for n := range byte(2) {
		id := relayobject.ID{n}
		binary.BigEndian.PutUint64(id[8:], uint64(time.Now().UnixNano()))
		body := strings.NewReader("ciphertext")
		if _, err := s.mem.Put(context.Background(), id.Key(), body, body.Size(), objstore.PutOptions{}); err != nil {
			return err
		}
	}
	return nil
}

// looksForZones reports whether a call is the auditor's check for writers with a zone.
// No simulated writer has one, so it takes no step.
func looksForZones(c *call) bool {
	return c.p.audits && strings.HasPrefix(c.key, statetable.Kafka+"leaders") && calledFrom(".hasZone")
}

func (k *checker) mayDeleteRelayObject(key string) {
	info, err := k.sim.mem.Head(context.Background(), key)
	if age := time.Since(info.Modified); err == nil && age < relayobject.Life {
		k.violated(ruleRelay, "delete of %s, which is only %v old", key, age)
	}
}

func (k *checker) relayObjectsDeleted() {
	for _, b := range k.sim.buckets {
		if slices.ContainsFunc(b.Keys(), relayobject.IsKey) {
			k.violated(ruleRelay, "relay objects remain in %s", b.Name())
		}
	}
}

// rebuildAfterRelaying sweeps new relay objects, and then loses the catalog.
func rebuildAfterRelaying(s *script) {
	s.crash(s.publish(s.spawn("w1")))
	s.must(s.leaveRelayObjects())
	p := s.spawn("a1")
	a, err := p.newAuditor(true)
	if err == nil {
		_, err = a.Once(p.ctx, auditor.OnceOptions{})
	}
	s.must(err)
	time.Sleep(time.Second)
	s.dropCatalog()
}

func relayPlants() []Plant {
	plant := func(name string, shift time.Duration) Plant {
		hooks := Hooks{Requests: func(_ string, d objstore.Driver) objstore.Driver { return shiftsRelayTimes{d, shift} }}
		return Plant{Name: "relay: " + name, Rules: []Rule{ruleRelay}, tune: scripted(rebuildAfterRelaying), plant: func(cfg *Config) { cfg.Hooks = hooks }}
	}
	return []Plant{plant("a new object is deleted", -time.Hour), plant("objects never expire", 365*24*time.Hour)}
}

// shiftsRelayTimes lists half of the relay objects with a wrong time.
type shiftsRelayTimes struct {
	objstore.Driver
	shift time.Duration
}

func (d shiftsRelayTimes) List(ctx context.Context, prefix, after, token string, limit int) (objstore.Page, error) {
	page, err := d.Driver.List(ctx, prefix, after, token, limit)
	for i, o := range page.Objects {
		if id, ok := relayobject.Parse(o.Key); ok && id[0] == 0 {
			page.Objects[i].Modified = o.Modified.Add(d.shift)
		}
	}
	return page, err
}
