package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/server/access"
)

// LimitedCaller is a token or user that a server has recently refused or held back. That is no problem
// of the deployment: it is how the other callers keep their share.
type LimitedCaller struct {
	access.LimitedCaller
	// Server is the address of that server, if it has one.
	Server string `json:"server,omitempty"`
	// What is the same as a sentence.
	What string `json:"what"`
}

// AddLimited records the response of the server at an address.
func (st *Status) AddLimited(address string, callers []access.LimitedCaller) {
	for _, c := range callers {
		st.LimitedCallers = append(st.LimitedCallers, LimitedCaller{c, address, describeLimited(c, address)})
	}
	slices.SortFunc(st.LimitedCallers, func(x, y LimitedCaller) int {
		return cmp.Or(cmp.Compare(x.Caller, y.Caller), cmp.Compare(x.Server, y.Server))
	})
}

func describeLimited(c access.LimitedCaller, address string) string {
	limits := make([]string, len(c.Reasons))
	for i, reason := range c.Reasons {
		switch reason {
		case access.AppendRate.String():
			limits[i] = "its append-rate"
			if c.AppendRate > 0 { // the limit may have been removed since
				limits[i] += " of " + printable.Bytes(c.AppendRate) + "/s"
			}
		case access.MaxReads.String():
			limits[i] = "its max-reads"
			if c.MaxReads > 0 {
				limits[i] += fmt.Sprintf(" of %d", c.MaxReads)
			}
		case access.Mirror.String():
			limits[i] = "its share of the mirror"
		default:
			limits[i] = "its share of " + reason
		}
	}
	return fmt.Sprintf("The caller %s was limited in the last minute at %s, by %s.", c.Caller, cmp.Or(address, "this server"), strings.Join(limits, " and "))
}

// LimitingWriters returns the addresses that reported a limited caller, and may be sent a token because
// they still belong to a writer of this deployment. Call it after AddLiveness.
func (st *Status) LimitingWriters() (out []string) {
	for _, address := range sorted(st.alive) {
		l := st.alive[address]
		isMember := slices.ContainsFunc(st.Members, func(m Member) bool { return m.Address == address && m.run == l.Run })
		ownsShard := slices.ContainsFunc(st.Chains, func(c Chain) bool { return c.Address == address && !c.Closed && st.MayBeOwned(&c) })
		if l.Limiting && (isMember || ownsShard) {
			out = append(out, address)
		}
	}
	return out
}
