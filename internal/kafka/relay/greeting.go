package relay

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/netip"
	"time"

	"github.com/strandline/strandline/segment"
)

// The hop's routes and headers.
const (
	upgradePath     = "/relay/kafka"
	greetingPath    = "/relay/greeting"
	upgradeProtocol = "strandline-kafka"

	entryHeader    = "Strandline-Entry"
	ticketHeader   = "Strandline-Ticket"
	zoneHeader     = "Strandline-Zone"
	pointersHeader = "Strandline-Pointers"
	// unknownEntryHeader marks a refusal with errNotWriter.
	unknownEntryHeader = "Strandline-Unknown-Entry"
)

const (
	// greetingVersion changes only if an owner must not ignore what is new.
	greetingVersion  = 1
	maxGreetingBytes = 16 << 10
	// greetingTime limits opening a hop. Clients allow about 10 seconds for setting up a connection.
	greetingTime = 5 * time.Second
	// callbackTime leaves the owner time to report that it cannot reach the entry.
	callbackTime = 4 * time.Second
)

var errGreetingVersion = errors.New("unsupported greeting version")

// greeting is what an entry vouches for.
type greeting struct {
	Version    int           `json:"version"`
	Deployment string        `json:"deployment"`
	Epoch      segment.Epoch `json:"epoch"`
	Shard      int           `json:"shard"`
	// Owner keeps the ticket's receiver from using it at another writer.
	Owner string `json:"owner"`

	Zone     string `json:"zone"`
	Host     string `json:"host"`
	Port     int32  `json:"port"`
	Ports    int    `json:"ports"`
	Pointers bool   `json:"pointers"`

	Client netip.AddrPort `json:"client"`
	Secure bool           `json:"secure"` // the client's connection uses TLS
}

func (g *greeting) view() View {
	return View{Host: g.Host, Port: g.Port, Shards: g.Ports, Shard: g.Shard}
}

func readGreeting(r io.Reader) (*greeting, error) {
	var g greeting
	if err := json.NewDecoder(io.LimitReader(r, maxGreetingBytes)).Decode(&g); err != nil {
		return nil, fmt.Errorf("read the greeting: %w", err)
	}
	switch {
	case g.Version != greetingVersion:
		return nil, fmt.Errorf("%w %d", errGreetingVersion, g.Version)
	case g.Host == "" || g.Port < 1 || g.Ports > math.MaxUint16-int(g.Port):
		return nil, errors.New("the greeting has an invalid name or port range")
	case g.Shard < 0 || g.Shard >= g.Ports:
		return nil, errors.New("the greeting's shard has no port")
	case !g.Client.IsValid():
		return nil, errors.New("the greeting has no client address")
	}
	return &g, nil
}
