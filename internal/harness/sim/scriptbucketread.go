package sim

// withoutCatalog makes a backup script read every stream wherever it would take a snapshot.
func withoutCatalog(tune func(*Config)) func(*Config) {
	return func(cfg *Config) {
		tune(cfg)
		cfg.backups.reads = true
	}
}

func (s *backupScript) playAsReader(p *process, actions func(*backupScript)) {
	reader, err := p.newBucketReader(s.interrupt)
	s.must(err)
	s.reader = reader
	actions(s)
	s.snapshot()
	s.check.checkBucketReads()
}

// transactionsEndBetweenReads reads while each transaction is open, and after it has ended.
func transactionsEndBetweenReads(s *backupScript) {
	s.asClient(func(c *topicClient) {
		s.produce(c)
		for _, commit := range []bool{false, true} {
			s.transactAround(c, commit, func() {
				s.produce(c)
				s.snapshot()
			})
			s.snapshot()
		}
	})
}
