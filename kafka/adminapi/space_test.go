package adminapi

import (
	"testing"
	"testing/synctest"
	"time"

	"millrace/meta/cluster"
	"millrace/perf/forecast"
)

func TestRequestsShareASurvey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shared sharedSurvey
		surveys := 0
		f := func(image *cluster.Image, want int) {
			t.Helper()
			shared.get(image, func() *forecast.Cluster { surveys++; return nil })
			if surveys != want {
				t.Errorf("%d surveys, want %d", surveys, want)
			}
		}
		image := &cluster.Image{}
		f(image, 1)
		f(image, 1)
		time.Sleep(surveyReuse)
		f(image, 2)
		f(&cluster.Image{}, 3)
	})
}
