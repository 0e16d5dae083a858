package telemetry

import "context"

func (p *Provider) observeTransactions(ctx context.Context, s sink, src *Sources) {
	if src.Transactions == nil {
		return
	}
	ages, read := p.transactionAges.look(ctx, func(ctx context.Context) (ages []float64, _ error) {
		heads, err := src.Transactions(ctx)
		if err != nil {
			return nil, err
		}
		for _, r := range heads.Running() {
			ages = append(ages, age(heads.Now, r.Started))
		}
		return ages, nil
	})
	if read.IsZero() {
		return
	}
	var oldest float64
	if len(ages) > 0 {
		oldest = ages[0]
	}
	s.put("strandline_kafka_transaction_oldest_age_seconds", oldest)
}
