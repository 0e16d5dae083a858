package httpapi

import (
	"net/http"
	"net/url"
	"strconv"
)

// TopicHeader asks, in any request, whether a name is that of a Kafka topic. The response has the same
// header, with a topics.Namesake as a query string. That needs no second request and no further scope.
const TopicHeader = "Strandline-Topic"

func (s *server) namingTopic(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if name := headerValue(r.Header, TopicHeader); name != "" && s.Broker.ManagesStreams() {
			found, _ := s.Stack.Topics.For(s.session(w, r)).Namesake(r.Context(), name) // a hidden topic must look like none
			w.Header().Set(TopicHeader, url.Values{
				"stream": {found.Stream}, "compacted": {strconv.FormatBool(found.Compacted)}, "partitions": {strconv.Itoa(int(found.Partitions))},
			}.Encode())
		}
		next.ServeHTTP(w, r)
	})
}
