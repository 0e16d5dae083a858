package client

import (
	"fmt"
	"maps"
	"net/url"
	"strconv"
	"strings"

	"github.com/strandline/strandline/segment"
)

// place is what one server answers for: the appends or the reads of a stream, a chain.
type place string

// anywhere is for what every server answers alike.
const anywhere place = "any"

func appendsOf(stream string) place { return place("append/" + stream) }

// ownerPlace is appendsOf for all streams of a shard, once the number of shards is known.
func (c *Client) ownerPlace(stream string) place {
	shards := c.shards.reported()
	if shards == 0 {
		return appendsOf(stream)
	}
	return shardPlace(segment.ShardOf(stream, shards), shards)
}

func shardPlace(shard segment.Shard, shards uint32) place {
	return place("shard/" + strconv.Itoa(int(shard)) + "/" + strconv.Itoa(int(shards)))
}

func readsOf(stream string) place { return place("read/" + stream) }

func chainPlace(c segment.Chain) place { return place(fmt.Sprintf("chain/%d/%d", c.Epoch, c.Shard)) }

// maxOwners bounds what is remembered; asking again costs one request.
const maxOwners = 10_000

// ownerOf is where a place was served last; "": not known.
func (c *Client) ownerOf(p place) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.owners[p]
}

func (c *Client) remember(p place, base string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.owners) >= maxOwners {
		clear(c.owners)
	}
	if c.owners[p] != base {
		c.owners[p] = base
		c.noteServer(base)
	}
}

// forgetPlace is for an answer that says that the server does not serve it any more.
func (c *Client) forgetPlace(p place) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.owners, p)
}

// forgetServer is for one that does not answer: whatever it served, ask again.
func (c *Client) forgetServer(base string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.owners, func(_ place, at string) bool { return at == base })
}

// taker is a server that has acknowledged rows.
type taker struct {
	base      string
	failsOver bool // the rows survive its failure
}

func (a *answer) taker() taker { return taker{a.server, failsOver(a.header)} }

// tookRows notes who has rows that may not be in the bucket yet.
func (c *Client) tookRows(by taker, shard segment.Shard) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.took[by] == nil {
		c.took[by] = shardSet{}
	}
	c.took[by][shard] = struct{}{}
}

// takers are the servers that acknowledged rows since they were asked for last.
func (c *Client) takers() map[taker]shardSet {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := maps.Clone(c.took)
	clear(c.took)
	return out
}

// trusted reads the owner that a server named: rows and token go there, so it is a bare
// address, and not by a weaker scheme than the one that named it.
func trusted(owner, namedBy string) (string, error) {
	base, err := baseOf(owner)
	if err != nil {
		return "", err
	}
	u, err := url.Parse(base)
	if err != nil || u.Path != "" {
		return "", fmt.Errorf("%w: owner %q has a path", ErrAnswer, owner)
	}
	if strings.HasPrefix(namedBy, "https://") && u.Scheme != "https" {
		return "", fmt.Errorf("%w: %s redirects to the owner %s, which is not https: set the writers' --advertise to an https URL", ErrAnswer, namedBy, owner)
	}
	return base, nil
}
