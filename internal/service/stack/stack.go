package stack

import (
	"context"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/service/broker"
	"github.com/strandline/strandline/internal/service/groups"
	"github.com/strandline/strandline/internal/service/lag"
	"github.com/strandline/strandline/internal/service/topics"
	"github.com/strandline/strandline/internal/service/transactions"
)

// Stack is the services of one process.
type Stack struct {
	Broker       *broker.Broker
	Topics       *topics.Service
	Groups       *groups.Coordinator
	Transactions *transactions.Coordinator
	// Lag takes samples only in a server, which runs it separately.
	Lag *lag.Monitor
}

// New builds the services on a broker. It starts nothing.
func New(b *broker.Broker) *Stack {
	t := topics.New(b)
	g := groups.New(b, t)
	return &Stack{b, t, g, transactions.New(b, t, g), lag.New(b, g)}
}

// Run does a writer's background work until ctx ends, and returns nil.
func (s *Stack) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { s.Topics.Run(ctx) })
	for ctx.Err() == nil && !s.Topics.Enabled() { // only a writer with a listener coordinates groups
		_ = wakeup.Sleep(ctx, time.Second) // the loop checks ctx
	}
	running.Go(func() {
		ctx := wakeup.Of(ctx).Start(ctx, "transactions")
		s.Transactions.Run(ctx)
		s.Transactions.Stop(ctx)
	})
	s.Groups.Run(ctx)
	s.Groups.SaveOffsets(ctx)
	return nil
}
