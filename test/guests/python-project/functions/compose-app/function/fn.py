"""Composes a bucket, with models for it and for the XR."""

import random

from crossplane.function import resource, response
from crossplane.function.proto.v1 import run_function_pb2_grpc as grpcv1
from models.io.k8s.apimachinery.pkg.apis.meta import v1 as metav1
from models.org.example.platform.app import v1 as appv1
from models.org.example.storage.bucket import v1 as bucketv1

random.seed(42)


class FunctionRunner(grpcv1.FunctionRunnerService):
    async def RunFunction(self, req, _):
        rsp = response.to(req)
        app = appv1.App(**resource.struct_to_dict(req.observed.composite.resource))
        labels = {
            "created": f"{app.metadata.creationTimestamp.root:%-d-%^b}",
            "shard": str(random.randrange(10**6)),
        }
        bucket = bucketv1.Bucket(
            metadata=metav1.ObjectMeta(labels=labels),
            spec=bucketv1.Spec(
                forProvider=bucketv1.ForProvider(
                    region=app.spec.region, retentionDays=app.spec.retentionDays
                )
            ),
        )
        resource.update(rsp.desired.resources["bucket"], bucket)
        return rsp
