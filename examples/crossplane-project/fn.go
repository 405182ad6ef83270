package main

import (
	"context"
	"encoding/json"

	s3 "dev.crossplane.io/models/io/upbound/m/aws/s3/v1beta1"
	platform "dev.crossplane.io/models/org/example/platform/v1alpha1"
	"github.com/crossplane/function-sdk-go/errors"
	"github.com/crossplane/function-sdk-go/logging"
	fnv1 "github.com/crossplane/function-sdk-go/proto/v1"
	"github.com/crossplane/function-sdk-go/resource"
	"github.com/crossplane/function-sdk-go/response"
	"k8s.io/utils/ptr"
)

type Function struct {
	fnv1.UnimplementedFunctionRunnerServiceServer

	log logging.Logger
}

func (f *Function) RunFunction(_ context.Context, req *fnv1.RunFunctionRequest) (*fnv1.RunFunctionResponse, error) {
	var xr platform.Storage
	if err := convert(req.GetObserved().GetComposite().GetResource(), &xr); err != nil {
		return nil, errors.Wrap(err, "cannot read the XR")
	}

	bucket := s3.Bucket{
		APIVersion: ptr.To(s3.BucketAPIVersionS3AwsMUpboundIoV1Beta1),
		Kind:       ptr.To(s3.BucketKindBucket),
		Spec: &s3.BucketSpec{ForProvider: &s3.BucketSpecForProvider{
			Region: xr.Spec.Region,
			Tags:   &map[string]string{"storage": *xr.Metadata.Name},
		}},
	}
	composed := resource.NewDesiredComposed()
	if err := convert(bucket, &composed.Resource.Object); err != nil {
		return nil, errors.Wrap(err, "cannot convert the bucket")
	}

	rsp := response.To(req, response.DefaultTTL)
	return rsp, response.SetDesiredComposedResources(rsp, map[resource.Name]*resource.DesiredComposed{"bucket": composed})
}

// convert copies between the generated models and the SDK's types.
func convert(from, to any) error {
	document, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(document, to)
}
