package controller_test

import (
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/controllertest"
)

func TestMain(m *testing.M) { controllertest.Main(m) }
