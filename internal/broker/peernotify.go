package broker

import (
	"context"
	"sync"
)

// NotifyTopicsChanged asks the other owners, in the background, to poll the topics now. One that is
// not reached finds the change with its next poll. stop cancels the requests that are still in flight.
func (b *Broker) NotifyTopicsChanged(ctx context.Context) (stop func()) {
	if b.peers == nil {
		return func() {}
	}
	owners, _, _ := b.peers.readOwners(ctx) // after an error, nobody is notified
	ctx, cancel := context.WithCancel(ctx)
	var requests sync.WaitGroup
	notified := map[string]bool{}
	for chain, owner := range owners {
		if owner == "" || notified[owner] || b.Owns(chain) {
			continue
		}
		notified[owner] = true
		requests.Go(func() { b.peers.remote.TopicsChanged(ctx, owner) })
	}
	return func() {
		cancel()
		requests.Wait()
	}
}
