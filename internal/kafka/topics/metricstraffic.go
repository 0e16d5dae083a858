package topics

import (
	"math"
	"sync"
	"time"
)

const (
	// trafficHalfLife is how fast past traffic stops counting towards a topic's rank.
	trafficHalfLife = 5 * time.Minute
	// incumbentFactor keeps topics of similar traffic from taking each other's series.
	incumbentFactor = 2
	// listingPatience is how long the traffic of a new topic waits for the directory to list it.
	listingPatience = 10 * topicsPoll
)

// Traffic is what Kafka clients have produced and fetched. Bytes are those of the batches as sent.
type Traffic struct{ RecordsIn, BytesIn, RecordsOut, BytesOut int64 }

func (t Traffic) plus(u Traffic) Traffic {
	return Traffic{t.RecordsIn + u.RecordsIn, t.BytesIn + u.BytesIn, t.RecordsOut + u.RecordsOut, t.BytesOut + u.BytesOut}
}

// trafficMeter adds each count to exactly one series, and never moves it. No counter therefore falls
// or jumps when the named topics change, and their rates add up to the total.
type trafficMeter struct {
	counting sync.Mutex // requests never wait for a collection
	fresh    map[string]Traffic

	collecting sync.Mutex
	topics     map[string]*meteredTopic
	other      Traffic
	collected  time.Time
}

type meteredTopic struct {
	counter    Traffic   // the value of its series, kept while it has none
	unassigned Traffic   // in no series yet
	recent     float64   // bytes, with decay
	seen       time.Time // when the meter first saw it
	ranked     bool      // it took part in a collection
	named      bool
}

// CountTraffic is for a topic that has accepted or returned records.
func (s *Service) CountTraffic(name string, t Traffic) {
	m := &s.traffic
	m.counting.Lock()
	defer m.counting.Unlock()
	if m.fresh == nil {
		m.fresh = map[string]Traffic{}
	}
	m.fresh[name] = m.fresh[name].plus(t)
}

// collect returns the counters of the busiest topics and of otherTopics.
func (m *trafficMeter) collect(d *Directory, now time.Time) map[string]Traffic {
	m.collecting.Lock()
	defer m.collecting.Unlock()
	m.takeFresh(now)
	m.forgetDeleted(d, now)
	series := map[string]Traffic{}
	for rank, name := range descending(m.scores(d, now)) {
		t, named := m.topics[name], rank < maxTopicSeries
		promoted := t.ranked && !t.named // rate() would miss what a series starts with
		if named && !promoted {
			t.counter = t.counter.plus(t.unassigned)
		} else {
			m.other = m.other.plus(t.unassigned)
		}
		if t.unassigned, t.ranked, t.named = (Traffic{}), true, named; named {
			series[name] = t.counter
		}
	}
	series[otherTopics] = m.other
	return series
}

func (m *trafficMeter) topic(name string, now time.Time) *meteredTopic {
	if m.topics == nil {
		m.topics = map[string]*meteredTopic{}
	}
	if m.topics[name] == nil {
		m.topics[name] = &meteredTopic{seen: now}
	}
	return m.topics[name]
}

func (m *trafficMeter) takeFresh(now time.Time) {
	m.counting.Lock()
	fresh := m.fresh
	m.fresh = nil
	m.counting.Unlock()
	for name, traffic := range fresh {
		t := m.topic(name, now)
		t.unassigned = t.unassigned.plus(traffic)
	}
}

func (m *trafficMeter) forgetDeleted(d *Directory, now time.Time) {
	for name, t := range m.topics {
		rec := d.ByName[name]
		mayBeNew := !t.ranked && now.Sub(t.seen) < listingPatience
		if (!rec.exists() || rec.Deleting) && !mayBeNew {
			m.other = m.other.plus(t.unassigned)
			delete(m.topics, name)
		}
	}
}

// scores updates the recent traffic of the live topics.
func (m *trafficMeter) scores(d *Directory, now time.Time) map[string]float64 {
	scores, decay := map[string]float64{}, math.Exp2(-now.Sub(m.collected).Seconds()/trafficHalfLife.Seconds())
	m.collected = now
	for name, rec := range d.ByName {
		if rec.Deleting {
			continue
		}
		t := m.topic(name, now)
		t.recent = t.recent*decay + float64(t.unassigned.BytesIn+t.unassigned.BytesOut)
		if scores[name] = t.recent; t.named {
			scores[name] = incumbentFactor*t.recent + 1 // idle topics keep their series too
		}
	}
	return scores
}
