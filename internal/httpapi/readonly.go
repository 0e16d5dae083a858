package httpapi

import (
	"strings"

	"github.com/strandline/strandline/internal/broker"
)

// without takes away the routes that nobody serves here: an auditor has
// no rows, only its health and what is known of the deployment.
func (s *server) without(table []route) []route {
	if s.Broker.Role() != broker.RoleAuditor {
		return table
	}
	for i := range table {
		switch p := table[i].Pattern; {
		case p == "/v1/flush", p == "/v1/rows", p == exportsPattern, p == "/v1/streams", p == "/v1/shards", p == "/v1/entry", strings.HasPrefix(p, "/v1/streams/"), strings.HasPrefix(p, "/v1/shards/"):
			table[i].off = true
		}
	}
	return table
}
