package sim

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/localtier"
)

// WithSmallWindow shrinks the recent producer tables to a few entries, so that most retries depend on
// the producer window and its checkpoints. Some runs also reach the limit that delays Kafka producers.
// Call it after Recommended, because salvage relies on the recent table.
func (c Config) WithSmallWindow() Config {
	rng := rand.New(rand.NewPCG(c.Seed, 64))
	// Clients retry until the end of the run, so nothing may expire before that.
	c.window = producerwindow.Limits{Recent: 1 + rng.IntN(4), Time: 3 * c.Span}
	if rng.IntN(3) == 0 {
		c.window.Kafka = 4 + rng.IntN(8)
	}
	return c
}

// lastWindow is the window of the run's last writer, whose retries do end.
const lastWindow = 30 * time.Second

func (c *Config) hasSmallWindow() bool { return c.window.Recent != 0 }

func (p *process) producerWindow() producerwindow.Limits {
	limits := p.sim.cfg.window
	if p.immune { // at the end, every delayed batch must be stored
		limits.Kafka = 0
	}
	if p.sim.cfg.hasSmallWindow() && p.name == emptyMachine {
		limits.Time = lastWindow
	}
	return limits
}

// retryThroughWindow repeats the last appends for most of the window, often enough to keep its time running.
func (s *Sim) retryThroughWindow(ctx context.Context, w *localtier.Writer) {
	end := time.Now().Add(lastWindow * 9 / 10)
	s.retryLastAppends(ctx, w)
	for s.cfg.hasSmallWindow() && time.Now().Before(end) && !s.check.broken() {
		time.Sleep(lastWindow / 70)
		s.retryLastAppends(ctx, w)
	}
}
