package client

import (
	"encoding/base64"
	"fmt"

	"github.com/strandline/strandline/segment"
)

// acceptResults prefers the compact form, which a server uses if all appends have succeeded.
const acceptResults = segment.PositionsType + ", application/json"

// multiResponse has one result for each append of the request, in order.
type multiResponse struct {
	Shards  uint32        `json:"shards"`
	Results []multiResult `json:"results"`
}

type multiResult struct {
	Appended
	Pending bool     `json:"pending"`
	Error   *Problem `json:"error"`
}

// readResults gives each append its result or refusal. It changes none of them if the response does
// not account for all, such as a proxy's page.
func (a *answer) readResults(appends []*pendingAppend) (shards uint32, _ error) {
	if a.header.Get("Content-Type") == segment.PositionsType {
		return a.readPositions(appends)
	}
	var resp multiResponse
	if err := a.into(&resp); err != nil {
		return 0, err
	}
	if len(resp.Results) != len(appends) || resp.Shards == 0 {
		return 0, a.lacksResults()
	}
	for i, p := range appends {
		if res := &resp.Results[i]; res.Error == nil && (res.Stream != p.stream || !res.places(len(p.rows))) {
			return 0, a.lacksPosition(p)
		}
	}
	for i, p := range appends {
		res := &resp.Results[i]
		if res.Error == nil {
			p.succeed(res.Appended, res.Pending)
			continue
		}
		res.Error.Server, res.Error.RetryAfter = a.server, retryAfter(a.header.Get("Retry-After"))
		p.refusal, p.uncertain = res.Error, p.uncertain || res.Error.mayFollowWrite()
	}
	return resp.Shards, nil
}

func (a *answer) readPositions(appends []*pendingAppend) (shards uint32, _ error) {
	body, err := base64.StdEncoding.AppendDecode(nil, a.body)
	if err != nil {
		return 0, a.lacksResults()
	}
	positions := make([]segment.Position, len(appends))
	shards, ok := segment.DecodePositions(body, positions)
	if !ok {
		return 0, a.lacksResults()
	}
	for i, p := range appends {
		if positions[i].Rows != len(p.rows) {
			return 0, a.lacksPosition(p)
		}
	}
	for i, p := range appends {
		at := &positions[i]
		got := Appended{Epoch: at.Chain.Epoch, Shard: at.Chain.Shard, Term: at.Term, Repeated: at.Repeated}
		p.succeed(got.part(at.First, at.Rows), at.Pending)
	}
	return shards, nil
}

func (a *answer) lacksResults() error {
	return fmt.Errorf("%w: %s did not return a result for each stream: %.200q", ErrAnswer, a.server, a.body)
}

func (a *answer) lacksPosition(p *pendingAppend) error {
	return fmt.Errorf("%w: %s returned no position for stream %q", ErrAnswer, a.server, p.stream)
}
