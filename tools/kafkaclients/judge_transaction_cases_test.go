package kafkaclients

import "github.com/twmb/franz-go/pkg/kmsg"

var transactionCases = []script{
	inTransaction("a commit from a new process", func(s *session, p transactor) {
		s.reconnect()
		s.end(p, true)
		s.reconnect()
		s.everyRequest(p)
	}),
	onTopic("a transaction that times out", func(s *session) {
		s.ignoreMarkers()
		p := s.newTransactor("t", 1)
		s.addPartitions(p, "a", 0)
		s.until("the timeout", func() bool { return s.transaction(p.name).State != "Ongoing" })
		s.everyRequest(p)
	}),
	inTransaction("a fenced producer", func(s *session, p transactor) {
		s.newTransactor("t", transactionMillis)
		s.everyRequest(p)
	}),
	onTopic("an unknown transactional ID", func(s *session) { s.everyRequest(transactor{name: s.prefix + "t", id: 1 << 40}) }),
	onTopic("an empty transactional ID", func(s *session) {
		s.addPartitions(transactor{}, "a", 0)
		s.addOffsets(transactor{})
		s.end(transactor{}, true)
	}),

	inTransaction("After a transaction", func(s *session, p transactor) {
		s.stored = nil
		s.end(p, true)
		s.send(listOne(6, s.prefix+"a", 0, -1))
		s.send(producersOf(s.prefix+"a", 0))
	}),
	onTopic("a transaction without records", func(s *session) {
		s.ignoreMarkers()
		p := s.newTransactor("t", transactionMillis)
		s.addPartitions(p, "a", 0)
		s.end(p, false)
		s.addPartitions(p, "a", 0)
		s.produceIn(p, 11, 0)
		s.send(producersOf(s.prefix+"a", 0))
	}),
	inTransaction("A batch is sent again in a later transaction", func(s *session, p transactor) {
		s.end(p, false)
		s.addPartitions(p, "a", 0)
		clear(p.next)
		s.produceIn(p, 11, 0)
	}),
	inTransaction("odd batches in a transaction", func(s *session, p transactor) {
		clear(p.next)
		s.produceIn(p, 11, 0) // a retry
		b := sequenced(p.id, 1, "without the transactional ID")
		s.put(b)
		b.Attributes = transactionalBit
		s.put(b)
	}),
	inTransaction("EndTxn on a connection older than the transaction's", func(s *session, p transactor) {
		s.end(p, true)
		older := s.conn
		s.conn = s.login()
		s.addPartitions(p, "a", 0)
		s.check(s.conn.Close())
		s.conn = older
		s.end(p, true)
	}),
	inTransaction("Produce 12 or later to a partition that was not added", func(s *session, p transactor) {
		s.end(p, true)
		s.produceIn(p, 12, 0)
	}),
	inTransaction("A fenced producer asks for a new epoch", func(s *session, p transactor) {
		s.addPartitions(s.newTransactor("t", transactionMillis), "a", 0)
		s.initialise(5, p, transactionMillis)
		s.send(&kmsg.ListTransactionsRequest{})
	}),
	inTransaction("A delayed InitProducerId follows a commit", func(s *session, p transactor) {
		next, _ := s.initialise(5, p, transactionMillis)
		s.addPartitions(next, "a", 0)
		s.end(next, true)
		s.initialise(5, p, transactionMillis)
		s.send(&kmsg.ListTransactionsRequest{})
	}),
	{"A transaction timeout of over 15 minutes", func(s *session) { s.newTransactor("t", 4*transactionMillis) }},
}

// inTransaction starts with an open transaction that has one record.
func inTransaction(name string, run func(*session, transactor)) script {
	return onTopic(name, func(s *session) {
		s.ignoreMarkers()
		p := s.newTransactor("t", transactionMillis)
		s.addPartitions(p, "a", 0)
		s.produceIn(p, 11, 0)
		run(s, p)
	})
}

// everyRequest sends each request of a producer several times, and so in several versions.
func (s *session) everyRequest(p transactor) {
	for i := range int16(4) {
		s.send(&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{p.name}})
		s.end(p, true)
		s.end(p, false)
		s.produceIn(p, 8+i, 0)
		s.commitIn(p, identity{generation: -1}, 0)
		s.addPartitions(p, "a", 0)
		s.addOffsets(p)
	}
	s.initialise(5, p, transactionMillis)
	s.read(0, 1)
}
