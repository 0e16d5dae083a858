package kafkaclients

import "github.com/twmb/franz-go/pkg/kmsg"

// fetchSession follows the first partition of topic a, which is empty.
func (s *session) fetchSession(version int16) (req *kmsg.FetchRequest, listed []kmsg.FetchRequestTopic) {
	req = s.fetchFirst(0, -1)
	req.Version, req.Topics[0].TopicID = version, s.topicID(s.prefix+"a")
	req.SessionID = s.send(req).(*kmsg.FetchResponse).SessionID
	listed, req.Topics, req.SessionEpoch = req.Topics, nil, 1
	return req, listed
}

// fetchSessions takes sessions through their changes, errors and ends.
func fetchSessions(version, otherNaming int16) step {
	return func(s *session) {
		req, listed := s.fetchSession(version)
		next := func(topics ...kmsg.FetchRequestTopic) {
			req.Topics = topics
			if s.send(req).(*kmsg.FetchResponse).ErrorCode == 0 {
				req.SessionEpoch++
			}
			req.ForgottenTopics = nil
		}
		forget := func(t kmsg.FetchRequestTopic) {
			req.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: t.Topic, TopicID: t.TopicID, Partitions: []int32{0}}}
			next()
		}
		next()
		req.SessionEpoch = -1 // ends the session
		next()
		req.SessionEpoch = 2
		next()

		req, _ = s.fetchSession(version)
		s.put(single("first"))
		next()
		next() // the offset has not moved
		for _, offset := range []int64{1, 5, 1} {
			listed[0].Partitions[0].FetchOffset = offset
			next(listed...)
			next()
		}
		s.trim(s.prefix+"a", 0, 1)
		next()
		unknown := kmsg.FetchRequestTopic{Topic: s.prefix + "d", TopicID: uuid{7}, Partitions: listed[0].Partitions}
		next(unknown)
		next()
		forget(unknown)
		req.SessionEpoch--
		next()
		req.SessionEpoch++
		req.Version = otherNaming
		next()
		req.Version = version
		forget(listed[0]) // the last partition ends the session
		next()
	}
}
