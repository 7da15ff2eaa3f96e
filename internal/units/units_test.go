package units

import (
	"fmt"
	"strings"
	"testing"
)

func TestDuration(t *testing.T) {
	for text, want := range map[string]string{
		"P1DT2H3M4.5S": "26h3m4.5s", "pt5m": "5m0s", "1d12h": "36h0m0s", "5ms": "5ms", "5m": "5m0s", "1.500s": "1.5s", "10us": "10µs",
		"PT.5S": "500ms", "1d500us": "24h0m0.0005s",
		"3 Days": "72h0m0s", " 1 day 30 min ": "24h30m0s", "2w": "336h0m0s", "-5s": "-5s", "0": "0s", "1d500ms": "24h0m0.5s",
		"P": "", "PT": "", "P1M": "", "5": "", "999999999d": "", "": "", "3 months": "", "1d5": "", "3M": "", "PT3M": "3m0s",
	} {
		if got, err := Duration(text); (err != nil) != (want == "") || (err == nil && got.String() != want) {
			t.Errorf("%q: %v, %v; want %q", text, got, err, want)
		}
	}
}

func TestSizeAndRate(t *testing.T) {
	f := func(parse func(string) (int64, error), cases map[string]int64) {
		t.Helper()
		for text, want := range cases {
			if got, err := parse(text); got != want || (err != nil) != (want == 0) {
				t.Errorf("%q is %d, %v; want %d", text, got, err, want)
			}
		}
	}
	f(Size, map[string]int64{"1": 1, "4GB": 4e9, "1.500MB": 1_500_000, "4.35MB": 4_350_000, "64 KiB": 65536, "7B": 7, "2 tb": 2e12,
		"1e6": 1e6, "": 0, "-1": 0, "0": 0, "1e300": 0, "5XB": 0, "NaN": 0, "5M": 0, "5MB/s": 0})
	f(Rate, map[string]int64{"50MB": 50e6, "50 MB / s": 50e6, "1000": 1000, "50mb": 0, "100 Mbit/s": 0, "1Gbps": 0})
}

func TestConfigTakesUnits(t *testing.T) {
	for pair, want := range map[string]string{
		"retention.ms=7d": "604800000", "retention.ms= 3 DAYS ": "259200000", "retention.ms=1.5 h": "5400000", "segment.ms=1h30m": "5400000",
		"retention.ms=PT30M": "1800000", "retention.ms=999999 days": "86399913600000", "retention.ms=0s": "0",
		"log.retention.hours=7d": "168", "offsets.retention.minutes=1 week": "10080",
		"segment.bytes=16MiB": "16777216", "retention.bytes=10 gb": "10000000000", "millrace.memory.bytes.max=1GiB": "1073741824",
		"producer_byte_rate=0.125 MB/s": "125000", "producer_byte_rate=900/s": "900",
		"leader.replication.throttled.rate=50MB": "50000000",
	} {
		name, value, _ := strings.Cut(pair, "=")
		if got, err := Config(name, value); got != want || err != nil {
			t.Errorf("%s is %q, %v; want %s", pair, got, err, want)
		}
	}
}

func TestConfigKeepsWhatHasNoUnit(t *testing.T) {
	for _, pair := range []string{"retention.ms=-1", "retention.ms= 7", "retention.ms=9223372036854775807", "retention.ms=", "retention.ms=x",
		"retention.ms=-1d", "log.cleaner.io.max.bytes.per.second=1.000", "log.cleaner.io.max.bytes.per.second=1.7E308", "broker.rack=7d"} {
		name, value, _ := strings.Cut(pair, "=")
		if got, err := Config(name, value); got != value || err != nil {
			t.Errorf("%s became %q, %v", pair, got, err)
		}
	}
}

func TestConfigRefusesWhatIsUnclear(t *testing.T) {
	for pair, want := range map[string]string{
		"retention.ms=3m": "minutes or months", "retention.ms=3 M": "minutes or months", "retention.ms=P3M": "not a time",
		"retention.ms=1.000 h": "ambiguous", "retention.bytes=1,500 GB": "ambiguous", "retention.ms=1,5 d": "not a time",
		"retention.ms=100us": "whole number of ms",
		"retention.ms=1 GB":  "the units are ms", "retention.bytes=1G": "the units are kB", "log.retention.hours=90min": "whole number of hours",
		"retention.bytes=99999999999 TB": "too large", "consumer_byte_rate=100 Mb/s": "could mean bits",
	} {
		name, value, _ := strings.Cut(pair, "=")
		if got, err := Config(name, value); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s is %q, %v; want an error with %q", pair, got, err, want)
		}
	}
}
