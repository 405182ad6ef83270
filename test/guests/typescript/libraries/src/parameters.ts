import { GetParameterCommand, SSMClient } from "@aws-sdk/client-ssm";
import {
  fromEnv,
  fromIni,
  fromTemporaryCredentials,
} from "@aws-sdk/credential-providers";

const params = { RoleArn: "arn:aws:iam::123456789012:role/reader" };
const clients: Record<string, SSMClient> = {
  default: new SSMClient(),
  explicit: new SSMClient({
    region: "us-west-2",
    credentials: { accessKeyId: "EXPLICIT", secretAccessKey: "example" },
    maxAttempts: 2,
  }),
  profile: new SSMClient({ profile: "dev" }),
  fromEnv: new SSMClient({ credentials: fromEnv() }),
  fromIni: new SSMClient({ credentials: fromIni() }),
  role: new SSMClient({ credentials: fromTemporaryCredentials({ params }) }),
};

export async function readParameter(client: string, name: string) {
  const command = new GetParameterCommand({ Name: name });
  const { Parameter } = await clients[client].send(command);
  return Parameter?.Value;
}
