package telemetry

import "context"

func (p *Provider) observeLostCommits(ctx context.Context, s sink, src *Sources) {
	if src.LostCommits == nil {
		return
	}
	lost, read := p.lostCommits.look(ctx, func(ctx context.Context) ([]bool, error) {
		lost, err := src.LostCommits(ctx)
		return []bool{lost}, err
	})
	if !read.IsZero() {
		s.put("strandline_catalog_lost_commits", truth(lost[0]))
	}
}
