package sim

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/importwire"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

// importLoad is what a run with imports does. The zero value is a run without them.
type importLoad struct {
	batches int // of a source partition, at most
	pace    time.Duration
}

func (c *Config) hasImports() bool { return c.imports.batches > 0 }

// WithImports returns a run with topics in which topic "a" starts as an import, and so do half of the other topics and lives.
func (c Config) WithImports() Config {
	rng := rand.New(rand.NewPCG(c.Seed, 68))
	c.imports = importLoad{batches: 6 << rng.IntN(4), pace: 2 * time.Second << rng.IntN(3)}
	if (c.Rollback || c.Drop) && rng.IntN(4) > 0 { // the import should outlast the catalog
		c.imports = importLoad{batches: 64, pace: 10 * time.Second}
	}
	c.Steps += 1000
	return c
}

// looksForAbsentImport reports whether a call is a trim's check for an import, in a run without any.
// It can find nothing there, so it takes no step.
func (c *Config) looksForAbsentImport(call *call) bool {
	return !c.hasImports() && strings.HasPrefix(call.key, topic.TopicKeys) && calledFrom(".importKeys")
}

// withImport adds the config that starts an import, if a life of a topic has one. Each request names
// a new source, so that a span which arrives late must be refused by the next life.
func (p *process) withImport(configs map[string]string, name string, life int) map[string]string {
	first := name == topicNames[0] && life == 0
	if !p.sim.cfg.hasImports() || !first && p.rand("import "+name, life).IntN(2) == 0 {
		return configs
	}
	state := importwire.State{Phase: importwire.Copying, Source: fmt.Sprintf("%s-%d", name, p.sim.stepCount())}
	all := map[string]string{importwire.Config: state.String()}
	maps.Copy(all, configs)
	return all
}

// startImports begins two importers, which know nothing of each other.
func (s *Sim) startImports() {
	for range 2 {
		im := newImporter(s.newTopicClient())
		im.repeat(s.cfg.imports.pace, im.turn)
	}
}

// finishImports follows the faults, so a new importer must complete every import without an error.
func (c *topicClient) finishImports() error {
	for _, name := range topicNames {
		src := c.p.sim.check.sourceNow(name)
		if src == nil {
			continue
		}
		im := newImporter(c)
		err := im.complete(src)
		if err == nil && src.finishes() {
			err = im.verify(src)
		}
		if err != nil {
			return fmt.Errorf("import %s: %w", src.id, err)
		}
	}
	return nil
}

func importPlants() []Plant {
	return []Plant{{
		Name: "imports: a span is appended without comparing offsets", Rules: []Rule{ruleImport},
		tune: func(cfg *Config) {
			*cfg = cfg.WithTopics().WithImports()
			cfg.load, cfg.Events, cfg.Span, cfg.Rollback, cfg.Drop = topicLoad{members: 1}, 0, 40*time.Second, false, false
		},
		plant: func(cfg *Config) {
			cfg.Hooks.Writer = func(w broker.Writer) broker.Writer { return shiftsSpans{w} }
		},
	}}
}

// shiftsSpans stores the slower importer's records at the partition's end, as it would a producer's.
type shiftsSpans struct{ broker.Writer }

func (w shiftsSpans) Topics() topic.Log { return shiftingLog{w.Writer.Topics()} }

type shiftingLog struct{ topic.Log }

func (l shiftingLog) Import(ctx context.Context, stream string, span topic.Imported) (topic.Pending, error) {
	end, err := l.End(ctx, stream)
	if err != nil {
		return nil, err
	}
	if shift := end.Next - span.From; shift > 0 && len(span.Batches) > 0 {
		span.From, span.To = span.From+shift, span.To+shift
		for _, b := range span.Batches {
			for i := range b.Records {
				b.Records[i].Offset += shift
			}
		}
	}
	return l.Log.Import(ctx, stream, span)
}
