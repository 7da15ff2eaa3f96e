package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/adminapi"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/wire"
	"millrace/meta/cluster"
	"millrace/perf"
)

// ApiVersions (18), versions 0 to 5 (KIP-35, KIP-511, KIP-584, KIP-1242).
//
// Of Kafka's features, only metadata.version and those for groups and transactions are announced, because the others would make
// clients call APIs that this broker lacks. Every broker adds millrace.version. From v5 on, a client that reached the wrong broker
// or cluster is told to bootstrap again. The response header is never flexible; see job.encode.

// apiVersions answers a request with a supported version.
func (s *Server) apiVersions(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.ApiVersionsRequest)
	resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
	resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{}
	if r.Version >= 3 && !(softwareText(req.ClientSoftwareName) && softwareText(req.ClientSoftwareVersion)) {
		resp.ErrorCode = errcode.InvalidRequest
		return resp
	}
	if r.Version >= 5 {
		resp.ErrorCode = s.checkExpectedBroker(req)
		if resp.ErrorCode != errcode.None {
			return resp
		}
	}
	finalize := func(name string, least, level, most int16) {
		resp.SupportedFeatures = append(resp.SupportedFeatures,
			kmsg.ApiVersionsResponseSupportedFeature{Name: name, MinVersion: least, MaxVersion: most})
		resp.FinalizedFeatures = append(resp.FinalizedFeatures,
			kmsg.ApiVersionsResponseFinalizedFeature{Name: name, MinVersionLevel: level, MaxVersionLevel: level})
	}
	announce := func(name string, level int16) {
		least := int16(0)
		if r.Version < 4 {
			least = 1 // Clients older than KIP-1022 reject a minimum of 0.
		}
		finalize(name, least, level, level)
	}
	announce(adminapi.FeatureGroups, 1)
	announce(adminapi.FeatureTransactions, 2)
	announce(adminapi.FeatureShares, 2)
	announce(adminapi.FeatureStreams, 1)
	announce(adminapi.FeatureEligibleLeaders, 1)
	level := int16(s.node.Image().Level)
	resp.FinalizedFeaturesEpoch = int64(level) // The level only rises, and other features change only with it.
	finalize(adminapi.FeatureMetadata, adminapi.MetadataVersion, adminapi.MetadataVersion, adminapi.MetadataVersion)
	finalize(adminapi.FeatureLevel, int16(cluster.LevelFloor), level, int16(cluster.LevelMax))
	for _, a := range s.table {
		if a != nil {
			k := kmsg.NewApiVersionsResponseApiKey()
			k.ApiKey, k.MinVersion, k.MaxVersion = a.key, s.oldest(a), a.max
			if a.key == keyProduce { // librdkafka takes a missing v0 for a broker without compression.
				k.MinVersion = 0
			}
			resp.ApiKeys = append(resp.ApiKeys, k)
		}
	}
	return resp
}

// apiVersionsUnsupported answers a request with an unknown version. The response uses v0, which every client can read, and
// lists only the version range of ApiVersions (KIP-511).
func (s *Server) apiVersionsUnsupported() kmsg.Response {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.Version = 0
	resp.ErrorCode = errcode.UnsupportedVersion
	k := kmsg.NewApiVersionsResponseApiKey()
	a := s.table[keyApiVersions]
	k.ApiKey, k.MinVersion, k.MaxVersion = a.key, a.min, a.max
	resp.ApiKeys = append(resp.ApiKeys, k)
	return resp
}

// checkExpectedBroker checks that the client reached the cluster and broker that it expects (KIP-1242).
func (s *Server) checkExpectedBroker(req *kmsg.ApiVersionsRequest) int16 {
	switch {
	case req.ClusterID == nil && req.NodeID == -1:
		return errcode.None // bootstrapping
	case req.ClusterID == nil || req.NodeID == -1:
		return errcode.InvalidRequest
	case *req.ClusterID != s.node.Image().ClusterID || req.NodeID != s.node.ID:
		return errcode.RebootstrapRequired
	}
	return errcode.None
}

// softwareText reports whether a client's name or version has the form that KIP-511 asks for: letters and
// digits, with dots and dashes between them.
func softwareText(text string) bool {
	for i := range len(text) {
		c := text[i]
		alphanumeric := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
		inner := (c == '.' || c == '-') && i > 0 && i < len(text)-1
		if !alphanumeric && !inner {
			return false
		}
	}
	return text != ""
}

// apiVersionsTooNew returns the response of apiVersionsUnsupported as a complete frame, for an event loop to send.
func (s *Server) apiVersionsTooNew(correlation int32) *perf.Buffer {
	b := s.o.Pool.Get(64)
	b.B = wire.BeginReply(b.B, correlation, false)
	b.B = s.apiVersionsUnsupported().AppendTo(b.B)
	wire.EndReply(b.B)
	return b
}
