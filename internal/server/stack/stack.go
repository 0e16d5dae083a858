package stack

import (
	"context"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/kafka/transactions"
	"github.com/strandline/strandline/internal/kafka/users"
	"github.com/strandline/strandline/internal/server/lag"
)

// Stack is the services of one process.
type Stack struct {
	Broker       *broker.Broker
	Topics       *topics.Service
	Groups       *groups.Coordinator
	Transactions *transactions.Coordinator
	// Users may be set to nil before Run if all clients have tokens.
	Users *users.Service
	// Lag takes samples only in a server, which runs it separately.
	Lag *lag.Monitor
}

// New builds the services on a broker. It starts nothing.
func New(b *broker.Broker) *Stack {
	t := topics.New(b)
	g := groups.New(b, t)
	return &Stack{b, t, g, transactions.New(b, t, g), users.New(b), lag.New(b, g)}
}

// Run does a writer's background work until ctx ends, and returns nil.
func (s *Stack) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	hasUsers := s.Users != nil && s.Users.Enabled()
	if hasUsers {
		s.Topics.OnPoll(users.PolledKeys(), s.Users.Observe)
	}
	running.Go(func() { s.Topics.Run(ctx) })
	for ctx.Err() == nil && !s.Topics.Enabled() { // only a writer with a listener coordinates groups
		_ = wakeup.Sleep(ctx, time.Second) // the loop checks ctx
	}
	running.Go(func() {
		ctx := wakeup.Of(ctx).Start(ctx, "transactions")
		s.Transactions.Run(ctx)
		s.Transactions.Stop(ctx)
	})
	if hasUsers {
		running.Go(func() { s.Users.Run(wakeup.Of(ctx).Start(ctx, "users")) })
	}
	s.Groups.Run(ctx)
	s.Groups.SaveOffsets(ctx)
	return nil
}
