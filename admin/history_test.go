package admin

import "testing"

func TestHistoriesOfNodesAddUp(t *testing.T) {
	row := func(at, produced, p99 float64) []float64 { return (&point{0: at, 1: produced, 7: p99})[:] }
	rows := [][]float64{row(2000, 1, -1), row(14_000, 1, -1), row(16_000, 1, 0.5)}
	addHistory(rows, [][]float64{row(-6500, 10, 0.1), row(-4500, 20, 0.2), row(-2500, 40, 0.9)}, 20_000)
	for i, want := range [][2]float64{{1, -1}, {11, 0.1}, {21, 0.5}} {
		if got := [2]float64{rows[i][1], rows[i][7]}; got != want {
			t.Errorf("row %d has %v, want %v", i, got, want)
		}
	}
}
