package bulk

import "github.com/strandline/strandline/segment"

// Result is what a stream's rows got.
type Result struct {
	Stream string        `json:"stream"`
	Epoch  segment.Epoch `json:"epoch"`
	Shard  segment.Shard `json:"shard"`
	Term   segment.Term  `json:"term"`
	First  segment.Seq   `json:"first"`
	Last   segment.Seq   `json:"last"`
	Rows   int64         `json:"rows"`
	// The positions with the term whose history they belong to: cat --from takes one.
	FirstToken string `json:"first_token,omitempty"`
	LastToken  string `json:"last_token,omitempty"`
	// LastLost is the newest acknowledged row that was lost. Rows still counts the lost rows.
	LastLost string `json:"last_lost,omitempty"`
	// Repeated means that an earlier command stored the rows.
	Repeated bool `json:"repeated,omitempty"`
}
