package kafkaclients

import (
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// timestampsInOtherUnits compares which timestamps are accepted with and without a limit, and how they are found.
func timestampsInOtherUnits(s *session) {
	const micros, nanos = firstMillis * 1_000, firstMillis * 1_000_000
	name := s.prefix + "a"
	s.configure("retention.ms", "-1")
	for _, limit := range []int64{3_600_000, math.MaxInt64} {
		s.configure("message.timestamp.after.max.ms", fmt.Sprint(limit))
		for _, timestamp := range []int64{firstMillis, micros, micros + 2, -2, -nanos, math.MinInt64, nanos, math.MaxInt64, firstMillis + 1} {
			s.put(newBatch(timestamp, kmsg.Record{}))
			s.send(listOne(7, name, 0, -3))
		}
	}
	for _, timestamp := range []int64{0, firstMillis + 2, micros, micros + 1, micros + 3, nanos + 1, math.MaxInt64} {
		s.send(listOne(7, name, 0, timestamp))
	}
}
