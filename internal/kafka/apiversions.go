package kafka

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (c *call) apiVersions(context.Context, *kmsg.ApiVersionsRequest) *kmsg.ApiVersionsResponse {
	return c.conn.server.advertisedAPIs()
}

func (s *Server) advertisedAPIs() *kmsg.ApiVersionsResponse {
	resp := kmsg.NewPtrApiVersionsResponse()
	for _, key := range slices.Sorted(maps.Keys(s.apis)) {
		a := s.apis[key]
		resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: int16(key), MinVersion: a.minVersion, MaxVersion: a.maxVersion})
	}
	return resp
}

// unsupportedAPIVersions is the response to a newer client. It has version 0, which all can parse.
func (s *Server) unsupportedAPIVersions() *kmsg.ApiVersionsResponse {
	resp := s.advertisedAPIs()
	resp.ErrorCode = codeUnsupportedVersion
	return resp
}
