package main

import (
	"errors"
	"net/http"
	"testing"
)

func TestRouteSeries_AcceptsOnly404AndThen200(t *testing.T) {
	for name, tc := range map[string]struct {
		statuses []int
		wrong    int
	}{
		"in order":       {[]int{404, 404, 200, 200}, 0},
		"503 in between": {[]int{404, 503, 200}, 1},
		"lost again":     {[]int{404, 200, 404, 200}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := &routeSeries{created: make([]createdRoute, 1), took: map[int]float64{}}
			for _, status := range tc.statuses {
				s.serves = func(string) (bool, error) {
					if status == http.StatusServiceUnavailable {
						return false, errors.New("unavailable")
					}
					return status == http.StatusOK, nil
				}
				s.probe(0)
			}
			if s.wrong != tc.wrong || len(s.took) != 1 {
				t.Errorf("%d wrong responses and %d served routes, want %d and 1", s.wrong, len(s.took), tc.wrong)
			}
		})
	}
}
