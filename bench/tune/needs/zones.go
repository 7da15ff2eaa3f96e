package needs

// zonesMax is the number of zones over which nodes and clients are taken to be spread.
const zonesMax = 3

// ZoneTraffic is the bytes a second that cross between zones, in the whole cluster.
type ZoneTraffic struct {
	LocalConsumers  bool    `json:"local_consumers"`
	CompressedLinks bool    `json:"compressed_links"`
	Bytes           float64 `json:"bytes_per_second"`
	KafkaBytes      float64 `json:"kafka_bytes_per_second"`
}

// betweenZones returns the traffic with and without each remedy that applies.
func (l Load) betweenZones(zones int, c Costs) (all []ZoneTraffic) {
	if zones < 2 {
		return nil
	}
	for _, t := range []ZoneTraffic{{}, {LocalConsumers: true}, {CompressedLinks: true}, {LocalConsumers: true, CompressedLinks: true}} {
		if (t.LocalConsumers && (l.Groups == 0 || l.Replicas == 1)) || (t.CompressedLinks && c.Bytes.ToFollowerCompressed == 0) {
			continue
		}
		t.Bytes = l.Rate * l.crossing(zones, t, c.Bytes)
		t.KafkaBytes = l.Rate * l.crossing(zones, t, c.ofKafka().Bytes)
		all = append(all, t)
	}
	return all
}

// crossing returns the bytes of one record that cross.
func (l Load) crossing(zones int, t ZoneTraffic, b Bytes) float64 {
	elsewhere := func(copies int) float64 { return 1 - float64(min(copies, zones))/float64(zones) }
	consumers := elsewhere(1)
	if t.LocalConsumers {
		consumers = elsewhere(l.Replicas)
	}
	toFollower := b.ToFollower
	if t.CompressedLinks {
		toFollower = b.ToFollowerCompressed
	}
	return elsewhere(1)*b.FromProducer + followersElsewhere(l.Replicas, zones)*toFollower + consumers*float64(l.Groups)*b.ToConsumer
}

// followersElsewhere returns the mean number of followers outside their leader's zone, if replicas are dealt to the zones in turn.
func followersElsewhere(replicas, zones int) float64 {
	pairs := 0
	for leader := range replicas {
		for follower := range replicas {
			if leader%zones != follower%zones {
				pairs++
			}
		}
	}
	return float64(pairs) / float64(replicas)
}
