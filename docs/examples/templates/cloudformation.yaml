# Runs a CloudFormation template and passes its output to a ConfigMap.
# See docs/guides/infrastructure/templates.md.
apiVersion: infra.tutti.dev/v1
kind: Stack
metadata: {name: orders}
spec:
  parameters: {queue: orders}
  resources:
  - name: template
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: AwsCloudformationStack
      spec:
        provider: aws
        arguments:
          name: orders
          parameters: {Name: "${parameters.queue}"}
          template_body: |
            Parameters:
              Name: {Type: String}
            Resources:
              Queue:
                Type: AWS::SQS::Queue
                Properties:
                  QueueName: !Sub "$${Name}-incoming"
            Outputs:
              QueueArn:
                Value: !GetAtt Queue.Arn
              QueueName:
                Value: !Sub "$${Name}-incoming"
  - name: settings
    object:
      apiVersion: v1
      kind: ConfigMap
      data:
        arn: ${template.status.attributes.outputs.QueueArn}
        queue: ${template.status.attributes.outputs.QueueName}
